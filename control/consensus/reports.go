package consensus

import (
	"encoding/json"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// reportEvery is the interval at which a replica exchanges reports with every voter.
	reportEvery = time.Second
	// reportTimeout limits a dial, and an exchange.
	reportTimeout = 2 * time.Second
)

// report holds the facts about a replica that Raft's messages cannot carry. Replicas of
// different releases exchange it as JSON, so its field names must not change.
type report struct {
	Hash      logHash
	Reach     int        // see Config.Reach
	Stalled   bool       // it leads without serving
	Unreached bool       // it has recently handed over because clients did not reach it
	DiskBytes int64      // see diskSizes
	Space     *DiskSpace // nil if it is unknown
}

func (g *Group) ownReport() report {
	own := report{
		Hash: g.machine.currentHash(), Reach: g.cfg.Reach(), Stalled: g.service.stalled.Load(),
		Unreached: g.service.unreached.Load(), DiskBytes: g.disks.measure(g.files.reserve),
	}
	if space, err := g.Disk(); err == nil {
		own.Space = &space
	}
	return own
}

// answerReports answers each report on conn with this replica's own, until conn fails.
func (g *Group) answerReports(conn net.Conn) {
	in, out := json.NewDecoder(conn), json.NewEncoder(conn)
	for {
		var theirs report
		if err := in.Decode(&theirs); err != nil {
			return
		}

		own := g.ownReport()

		// A diverged replica exits on this answer, so the others must raise the alert.
		if own.Hash.contradicts(theirs.Hash) {
			g.mismatches.Add(1)
		}
		if err := out.Encode(own); err != nil {
			return
		}
	}
}

// watchPeers exchanges reports with the other voters and acts on them, until the group closes.
func (g *Group) watchPeers() {
	clients := reportClients{}
	tick := time.NewTicker(reportEvery)
	defer tick.Stop()

	for {
		select {
		case <-tick.C:
		case <-g.failed:
			return
		case <-g.stop:
			return
		}

		members, own := g.raft.GetConfiguration().Configuration(), g.ownReport()
		clients = clients.forVoters(members, g.files.owner)
		stored := g.files.guard.stored.Load()
		reports := clients.exchange(g.network.streams, own)
		g.checkHash(own.Hash, reports, countVoters(members))
		g.checkService(reports)
		g.disks.note(clients, reports)
		g.disks.latest.Store(&reportRound{own, reports, stored})
		g.checkDisk(reports)
	}
}

// reportClients holds a client for each of the other voters.
type reportClients map[raft.Server]*reportClient

// forVoters returns the clients for a membership, and disconnects the rest.
func (cs reportClients) forVoters(members raft.Configuration, self raft.ServerID) reportClients {
	clients := reportClients{}
	for _, s := range members.Servers {
		if s.Suffrage == raft.Voter && s.ID != self {
			clients[s] = &reportClient{peer: peerAddress(s.ID, s.Address)}
		}
	}

	for s, client := range cs {
		if clients[s] == nil {
			client.disconnect()
		} else {
			clients[s] = client
		}
	}
	return clients
}

// exchange returns the reports of the voters that respond.
func (cs reportClients) exchange(via *streams, own report) map[raft.ServerID]report {
	reports := map[raft.ServerID]report{}
	var mu sync.Mutex
	var calls sync.WaitGroup
	for s, client := range cs {
		calls.Go(func() {
			theirs, err := client.exchange(via, own)
			if err != nil {
				client.disconnect()
				return
			}
			mu.Lock()
			defer mu.Unlock()
			reports[s.ID] = theirs
		})
	}

	calls.Wait()
	return reports
}

// reportClient exchanges reports with one peer, on a connection that it keeps open.
type reportClient struct {
	peer raft.ServerAddress
	conn net.Conn // nil while disconnected
	in   *json.Decoder
}

func (c *reportClient) exchange(via *streams, own report) (theirs report, err error) {
	if c.conn == nil {
		if err := c.connect(via); err != nil {
			return report{}, err
		}
	}
	if err := c.conn.SetDeadline(time.Now().Add(reportTimeout)); err != nil {
		return report{}, err
	}
	if err := json.NewEncoder(c.conn).Encode(own); err != nil {
		return report{}, err
	}

	err = c.in.Decode(&theirs)
	return theirs, err
}

// connect begins with a time request. That request tells the peer that the connection is not
// Raft's.
func (c *reportClient) connect(via *streams) error {
	conn, err := via.Dial(c.peer, reportTimeout)
	if err != nil {
		return err
	}

	c.conn, c.in = conn, json.NewDecoder(conn)
	if err := conn.SetDeadline(time.Now().Add(reportTimeout)); err != nil {
		return err
	}
	if _, err := conn.Write([]byte{clockRequest}); err != nil {
		return err
	}

	_, err = io.CopyN(io.Discard, conn, clockBytes)
	return err
}

func (c *reportClient) disconnect() {
	if c.conn != nil {
		_ = c.conn.Close() // nothing is left to send
		c.conn = nil
	}
}
