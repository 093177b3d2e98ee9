package deploy

import (
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	admission "k8s.io/api/admissionregistration/v1"
	apps "k8s.io/api/apps/v1"
	autoscaling "k8s.io/api/autoscaling/v2"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/json"
)

const agents = `control-1=control control-2=control control-3=control gateway-1=gateway
	cell-a-1=cell/cell-a cell-a-2=cell/cell-a cell-a-3=cell/cell-a `

var customResource = regexp.MustCompile(
	`(?m)^apiVersion: (keda\.sh|monitoring\.coreos\.com|gateway\.networking\.k8s\.io)/`)

// decode reads objects as the API server does in strict mode. Custom resources have no schema here.
func decode(t *testing.T, text string) []meta.Object {
	t.Helper()
	scheme, builder := runtime.NewScheme(), runtime.NewSchemeBuilder(apps.AddToScheme,
		autoscaling.AddToScheme, batch.AddToScheme, core.AddToScheme, networking.AddToScheme,
		policy.AddToScheme, admission.AddToScheme)
	must(t, builder.AddToScheme(scheme))
	decoder := json.NewSerializerWithOptions(json.DefaultMetaFactory, scheme, scheme,
		json.SerializerOptions{Yaml: true, Strict: true})
	var objects []meta.Object
	for document := range strings.SplitSeq(text, "\n---\n") {
		if strings.TrimSpace(document) == "" {
			continue
		}
		var into runtime.Object
		if customResource.MatchString(document) {
			into = &unstructured.Unstructured{}
		}
		decoded, _, err := decoder.Decode([]byte(document), nil, into)
		object, ok := decoded.(meta.Object)
		if err != nil || !ok {
			t.Fatalf("%v in:\n%s", err, document)
		}
		objects = append(objects, object)
	}
	return objects
}

// all returns the objects of one kind by name.
func all[T meta.Object](objects []meta.Object) map[string]T {
	found := map[string]T{}
	for _, object := range objects {
		if o, ok := object.(T); ok {
			found[o.GetName()] = o
		}
	}
	return found
}

// podTemplates returns the pod templates of all workloads by name.
func podTemplates(objects []meta.Object) map[string]core.PodTemplateSpec {
	pods := map[string]core.PodTemplateSpec{}
	for _, object := range objects {
		switch o := object.(type) {
		case *apps.StatefulSet:
			pods[o.Name] = o.Spec.Template
		case *apps.Deployment:
			pods[o.Name] = o.Spec.Template
		case *batch.Job:
			pods[o.Name] = o.Spec.Template
		}
	}
	return pods
}

func selects(selector *meta.LabelSelector, pod map[string]string) bool {
	s, err := meta.LabelSelectorAsSelector(selector)
	return err == nil && s.Matches(labels.Set(pod))
}

// checkSelectors checks that the selectors of each workload match its own pods and no others.
func checkSelectors(t *testing.T, objects []meta.Object) {
	selectors := map[string]*meta.LabelSelector{}
	for name, s := range all[*apps.StatefulSet](objects) {
		selectors[name] = s.Spec.Selector
	}
	for name, d := range all[*apps.Deployment](objects) {
		selectors[name] = d.Spec.Selector
	}

	pods := podTemplates(objects)
	for name := range selectors {
		pod := pods[name]
		budget := all[*policy.PodDisruptionBudget](objects)[name]
		own := []*meta.LabelSelector{selectors[name], budget.Spec.Selector}
		for _, spread := range pod.Spec.TopologySpreadConstraints {
			own = append(own, spread.LabelSelector)
		}
		for _, selector := range own {
			for other := range pods {
				if selects(selector, pods[other].Labels) != (other == name) {
					t.Errorf("a selector of %s is wrong about the pods of %s", name, other)
				}
			}
		}
	}
}

func TestReplicasStartTogetherAndStopOneAtATime(t *testing.T) {
	objects := chartObjects(t, "")
	for _, name := range []string{"control", "cell-a"} {
		set := all[*apps.StatefulSet](objects)[name].Spec
		if set.PodManagementPolicy != apps.ParallelPodManagement {
			t.Errorf("a pod of %s that is down keeps the others from being recreated", name)
		}
		budget := all[*policy.PodDisruptionBudget](objects)[name].Spec.MaxUnavailable
		probe := set.Template.Spec.Containers[0].ReadinessProbe.HTTPGet.Path
		if budget.IntValue() != 1 || probe != "/-/ready?voter" {
			t.Errorf("an eviction of %s is not limited to one missing voter", name)
		}
	}
}

// endpoint is a pod as network policies see it.
type endpoint struct {
	namespace string
	labels    map[string]string
}

// admits evaluates the network policies for a TCP connection.
func admits(objects []meta.Object, from, to endpoint, port int) bool {
	isolated := false
	for _, p := range all[*networking.NetworkPolicy](objects) {
		if !selects(&p.Spec.PodSelector, to.labels) {
			continue
		}
		isolated = true
		isPort := func(p networking.NetworkPolicyPort) bool {
			return p.Protocol == nil && p.Port.IntValue() == port
		}
		isPeer := func(peer networking.NetworkPolicyPeer) bool {
			return selects(peer.NamespaceSelector, labels.Set{
				core.LabelMetadataName: from.namespace,
			}) ||
				from.namespace == p.Namespace && selects(peer.PodSelector, from.labels)
		}
		for _, rule := range p.Spec.Ingress {
			if (rule.Ports == nil || slices.ContainsFunc(rule.Ports, isPort)) &&
				(rule.From == nil || slices.ContainsFunc(rule.From, isPeer)) {
				return true
			}
		}
	}
	return !isolated
}

func TestNoNodeGetsTwoReplicas(t *testing.T) {
	objects := chartObjects(t, "")
	for _, name := range []string{"control", "cell-a"} {
		set := all[*apps.StatefulSet](objects)[name].Spec
		want := []core.PodAffinityTerm{
			{TopologyKey: core.LabelHostname, LabelSelector: set.Selector},
		}
		apart := set.Template.Spec.Affinity.PodAntiAffinity
		if !reflect.DeepEqual(apart.RequiredDuringSchedulingIgnoredDuringExecution, want) {
			t.Errorf("%s has the anti-affinity %v", name, apart)
		}
	}
}

func TestOldWorkersStayUntilNewOnesAreAccepted(t *testing.T) {
	objects := chartObjects(t, "")
	for name, d := range all[*apps.Deployment](objects) {
		probe := d.Spec.Template.Spec.Containers[0].ReadinessProbe.HTTPGet.Path
		if probe != "/-/ready" || d.Spec.Strategy.RollingUpdate.MaxUnavailable.String() != "0" {
			t.Errorf("a broken release of %s would replace good workers", name)
		}
	}
}

func TestNetworkPolicies(t *testing.T) {
	objects := chartObjects(t, "")
	pods := map[string]endpoint{"app": {namespace: "shop"}, "prometheus": {namespace: "monitoring"}}
	for name, s := range all[*apps.StatefulSet](objects) {
		pods[name] = endpoint{s.Namespace, s.Spec.Template.Labels}
	}
	for _, d := range all[*apps.Deployment](objects) {
		pods["worker"] = endpoint{d.Namespace, d.Spec.Template.Labels}
	}
	for _, j := range all[*batch.Job](objects) {
		pods["bootstrap"] = endpoint{j.Namespace, j.Spec.Template.Labels}
	}
	for path, want := range map[[2]string][]int{
		{"app", "gateway"}: {7700}, {"app", "control"}: nil, {"app", "worker"}: nil,
		{"worker", "gateway"}: {7700}, {"worker", "cell-a"}: nil,
		{"bootstrap", "control"}: {7700}, {"prometheus", "cell-a"}: {7703},
		{"cell-a", "cell-a"}: {7700, 7701, 7702}, {"gateway", "control"}: {7700, 7701, 7702},
	} {
		for port := 7700; port <= 7703; port++ {
			got := admits(objects, pods[path[0]], pods[path[1]], port)
			if got != slices.Contains(want, port) {
				t.Errorf("from %s to %s:%d: admitted is %v", path[0], path[1], port, got)
			}
		}
	}
}
