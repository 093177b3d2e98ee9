// Keeps a page current. The server sends the whole of <main>; this replaces the parts that have
// changed, but never one that somebody is using. Every page reads the same without it.

const main = document.querySelector("main");
const clock = document.querySelector("#fresh time");
const [state, stale, news, pause] = ["state", "stale", "news", "pause"].map((id) =>
  document.getElementById(id),
);

const graceMs = 3000; // streams end and begin again routinely, within less than this
const silenceMs = 60000; // a connection can die without an error
const retryMs = 5000;

let source, staleTimer, retryTimer;
let latest; // the newest <main>, as long as a part of it is held back
let paused = false;
let ended = false;
let pressed = null; // a click is lost if its target is replaced before the button comes up

function inUse(part) {
  const selection = getSelection();
  return (
    part.contains(document.activeElement) ||
    part.contains(pressed) ||
    part.querySelector("details[open], [type=checkbox]:checked, time[title]:hover") !== null ||
    (!selection.isCollapsed && selection.containsNode(part, true))
  );
}

// A panel stays as the user left it, until the server's choice changes because a problem has begun
// or ended.
function fold(panel, fresh) {
  if (panel.hasAttribute("data-open") === fresh.open) return;
  panel.toggleAttribute("data-open", fresh.open);
  if (fresh.open || !inUse(panel)) panel.open = fresh.open;
}

// merge makes the children of shown like those of fresh, by id. It reports whether it did all.
function merge(shown, fresh) {
  const child = (parent, id) => [...parent.children].find((part) => part.id === id);
  let complete = true;
  for (const part of [...shown.children]) {
    if (child(fresh, part.id)) continue;
    if (inUse(part)) complete = false;
    else part.remove();
  }
  let previous = null;
  for (const next of fresh.children) {
    const part = child(shown, next.id);
    if (!part) {
      if (previous) previous.after(next.cloneNode(true));
      else shown.prepend(next.cloneNode(true));
    } else if (part.matches("div, .panel")) {
      if (part.matches(".panel")) fold(part, next);
      complete = merge(part, next) && complete;
    } else if (!part.isEqualNode(next)) {
      if (inUse(part)) complete = false;
      else part.replaceWith(next.cloneNode(true));
    }
    previous = child(shown, next.id);
  }
  return complete;
}

// A page that has a name states its status below the heading.
function headline(root) {
  return (root.querySelector("#headline") ?? root.querySelector("h1")).textContent;
}

// The gist is the summary without its figures. A screen reader that was told each new figure
// would never stop talking.
function gist(root) {
  const figures = /([\d.,:]+\s*((ms|s|min|h|d)\b\s*)?)+/g;
  return root.querySelector("#summary").dataset.tone + headline(root).replace(figures, "");
}

let announced = gist(main);

function receive(event) {
  const update = JSON.parse(event.data);
  expectWithin(silenceMs);
  if (update.last) {
    ended = pause.hidden = true;
    disconnect();
  }
  if (update.problem) return markStale(update.problem);
  if (update.main) {
    latest = new DOMParser().parseFromString(update.main, "text/html").body;
    document.title = `${update.title} - Fairlead`;
    if (gist(latest) !== announced) {
      announced = gist(latest);
      news.textContent = headline(latest);
    }
  }
  if (latest && merge(main, latest)) latest = null;
  stale.textContent = "";
  setState(ended ? "As of" : latest ? "Partly paused," : "Live,");
  clock.textContent = update.time.slice(11, 19);
}

function setState(text) {
  state.textContent = text;
  state.classList.toggle("live", text === "Live,");
}

function markStale(why) {
  const text = `▲ Not updated since ${clock.textContent.slice(0, 5)}. ${why}`;
  if (stale.textContent !== text) stale.textContent = text;
  setState("As of");
}

function expectWithin(ms) {
  clearTimeout(staleTimer);
  staleTimer = setTimeout(() => {
    if (!stale.textContent) markStale("The gateway does not respond.");
    disconnect();
    retryTimer = setTimeout(connect, retryMs);
  }, ms);
}

function disconnect() {
  source?.close();
  clearTimeout(staleTimer);
  clearTimeout(retryTimer);
  setState("As of");
}

// A hidden tab gives its stream up: a browser has only six connections to a host over HTTP/1.1.
function connect() {
  disconnect();
  if (paused || ended || document.hidden) return;
  let failing = false;
  expectWithin(silenceMs);
  source = new EventSource(location.pathname + location.search);
  source.onmessage = receive;
  source.onopen = () => {
    failing = false;
    expectWithin(silenceMs);
    if (!stale.textContent) setState("Live,");
  };
  source.onerror = () => {
    if (!failing) expectWithin(graceMs);
    failing = true;
  };
}

pause.hidden = false;
pause.addEventListener("click", () => {
  paused = !paused;
  pause.textContent = paused ? "Resume updates" : "Pause updates";
  connect();
});
addEventListener("pointerdown", (event) => (pressed = event.target));
for (const end of ["pointerup", "pointercancel"]) addEventListener(end, () => (pressed = null));
document.addEventListener("visibilitychange", connect);
connect();
