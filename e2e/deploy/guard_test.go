package deploy

import (
	"testing"

	"cel.dev/cel-go/cel"
	admission "k8s.io/api/admissionregistration/v1"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

const guardName = "fairlead-rollout-fairlead"

// mayDelete evaluates the chart's admission policy once for each disruption budget, as its binding
// makes the API server do.
func mayDelete(t *testing.T, objects []meta.Object, user string, pod *core.Pod) bool {
	binding := all[*admission.ValidatingAdmissionPolicyBinding](objects)[guardName].Spec
	guard := all[*admission.ValidatingAdmissionPolicy](objects)[binding.PolicyName].Spec
	namespace := map[string]string{core.LabelMetadataName: "fairlead"}
	if binding.ValidationActions[0] != admission.Deny ||
		!selects(guard.MatchConstraints.NamespaceSelector, namespace) ||
		!selects(guard.MatchConstraints.ObjectSelector, pod.Labels) {
		return true
	}

	input := map[string]any{
		"request":   map[string]any{"userInfo": map[string]any{"username": user}},
		"oldObject": asFields(t, pod),
	}
	for _, condition := range guard.MatchConditions {
		if !holds(t, condition.Expression, input) {
			return true
		}
	}
	for _, budget := range all[*policy.PodDisruptionBudget](objects) {
		input["params"] = asFields(t, budget)
		for _, rule := range guard.Validations {
			if selects(binding.ParamRef.Selector, budget.Labels) && !holds(t, rule.Expression, input) {
				return false
			}
		}
	}
	return true
}

func asFields(t *testing.T, object any) map[string]any {
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(object)
	must(t, err)
	return fields
}

func holds(t *testing.T, expression string, input map[string]any) bool {
	env, err := cel.NewEnv(cel.Variable("request", cel.DynType),
		cel.Variable("oldObject", cel.DynType), cel.Variable("params", cel.DynType))
	must(t, err)
	checked, issues := env.Compile(expression)
	must(t, issues.Err())
	program, err := env.Program(checked)
	must(t, err)
	result, _, err := program.Eval(input)
	must(t, err)
	return result.Value() == true
}

func TestRolloutNeverTakesAMajority(t *testing.T) {
	type status = policy.PodDisruptionBudgetStatus
	const controller = "system:serviceaccount:kube-system:statefulset-controller"
	whole := status{ObservedGeneration: 1, ExpectedPods: 3, DisruptionsAllowed: 1}
	degraded := status{ObservedGeneration: 1, ExpectedPods: 3}
	ready := []core.PodCondition{{Type: core.PodReady, Status: core.ConditionTrue}}
	down := []core.PodCondition{
		{Type: core.PodScheduled, Status: core.ConditionTrue},
		{Type: core.PodReady, Status: core.ConditionFalse},
	}

	objects := chartObjects(t, "")
	budgets := all[*policy.PodDisruptionBudget](objects)
	for name, tc := range map[string]struct {
		user    string
		budget  status
		pod     []core.PodCondition
		allowed bool
	}{
		"only other groups are degraded": {controller, whole, ready, true},
		"another replica is down":        {controller, degraded, ready, false},
		"controllers share one user":     {"system:kube-controller-manager", degraded, ready, false},
		"the budget is new":              {controller, status{}, ready, false},
		"this replica is down":           {controller, degraded, down, true},
		"this replica was just created":  {controller, degraded, nil, true},
		"the set was scaled to zero":     {controller, status{ObservedGeneration: 1}, ready, true},
		"an operator deletes the pod":    {"admin", degraded, ready, true},
	} {
		for _, set := range all[*apps.StatefulSet](objects) {
			for _, budget := range budgets {
				budget.Status = degraded
			}
			budgets[set.Name].Status = tc.budget

			pod := &core.Pod{ObjectMeta: set.Spec.Template.ObjectMeta}
			pod.Status.Conditions = tc.pod
			if got := mayDelete(t, objects, tc.user, pod); got != tc.allowed {
				t.Errorf("%s: deleting a pod of %s is allowed: %v", name, set.Name, got)
			}
		}
	}
}

func TestWithoutTheGuardReplicasWaitForEvictions(t *testing.T) {
	objects := chartObjects(t, "rolloutGuard: false")
	for _, o := range objects {
		if o.GetNamespace() == "" {
			t.Errorf("%s needs cluster-wide rights", o.GetName())
		}
	}
	for name, set := range all[*apps.StatefulSet](objects) {
		rolls := set.Spec.UpdateStrategy.Type != apps.OnDeleteStatefulSetStrategyType
		if rolls != (name == "gateway") {
			t.Errorf("%s has the strategy %s", name, set.Spec.UpdateStrategy.Type)
		}
	}
}
