package tenantcmd

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

const creditExample = "max=180000,refill=100,extra=600"

func isNone(text string) bool { return text == tenancy.None || text == "0" }

// settingTexts converts the values of a repeated flag to the texts that the table reads. The values
// of a list add up. Of any other flag, each value is checked and the last one counts.
func settingTexts(s tenancy.Setting, values []string) ([]string, error) {
	flag, class := settingFlag(s)
	switch {
	case class != "" && len(values) == 1 && isNone(values[0]):
		return values, nil
	case class != "":
		example := "interactive=2,batch=0"
		if flag == "slo" {
			example = "--slo batch=95%,1m"
		}
		classes, err := namedValues("--"+flag, strings.Join(values, ","), example, config.ClassNames())
		if text, ok := classes[class]; ok {
			return []string{text}, nil
		}
		return nil, err
	case s == tenancy.SettingCredit:
		return creditTexts(values), nil
	case s == tenancy.SettingQuotas:
		return []string{quotasText(values)}, nil
	case s == tenancy.SettingBudgets:
		return []string{strings.Join(values, " ")}, nil
	default:
		return values, nil
	}
}

// creditTexts joins the parts of a credit. A value of none discards the parts before it.
func creditTexts(values []string) (texts []string) {
	for i, value := range values {
		if i > 0 && !isNone(value) && !isNone(values[i-1]) {
			texts[len(texts)-1] += "," + value
		} else {
			texts = append(texts, value)
		}
	}
	return texts
}

// quotasText joins quotas. It removes the spaces inside each, because spaces separate them.
func quotasText(values []string) string {
	texts := slices.Clone(values)
	for i, text := range texts {
		if q, err := tenancy.ParseQuota("", text); err == nil {
			texts[i] = q.String()
		}
	}
	return strings.Join(texts, " ")
}

// nextName matches the commas between pairs, but not the comma inside an SLO.
var nextName = regexp.MustCompile(`,\s*(\w+=)`)

// namedValues splits a list of NAME=VALUE pairs.
func namedValues(flag, text, example string, names []string) (map[string]string, error) {
	values := make(map[string]string)
	for pair := range strings.SplitSeq(nextName.ReplaceAllString(text, "\x00$1"), "\x00") {
		name, value, ok := strings.Cut(strings.TrimSpace(pair), "=")
		_, twice := values[name]
		switch {
		case !ok || strings.Contains(name, ","):
			return nil, cell.Invalidf(flag, "use the form "+example+", or only none", "is %.60q", text)
		case !slices.Contains(names, name):
			return nil, cell.Invalidf(flag, setting.EnumFault("", name, names).Remedy,
				"has the unknown name %.40q", name)
		case twice:
			return nil, cell.Invalidf(flag, "specify each name once",
				"is %.60q, in which %s is repeated", text, name)
		}
		values[name] = value
	}
	return values, nil
}

// roundSetting rounds the numbers that the API takes as floats, as the server would. The table
// rejects a number with too many decimal places, such as a third that a script has computed.
func roundSetting(s tenancy.Setting, field, text string) (string, error) {
	switch {
	case s == tenancy.SettingWeight:
		if f, err := strconv.ParseFloat(text, 64); err == nil {
			weight, err := cell.ParseWeight(field, f)
			return s.Format(&tenancy.TenantPolicy{Weight: weight}), err
		}
	case tenancy.OrganizationSettings.Has(s): // the reservations and the limit
		return roundCost(field, text, cell.Cost(cell.RateMax))
	case s == tenancy.SettingCredit && !isNone(text):
		return roundCredit(field, text)
	}
	return text, nil
}

func roundCredit(field, text string) (string, error) {
	parts, err := namedValues(field, text, creditExample, []string{"max", "refill", "extra"})
	if err != nil {
		return "", err
	}

	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(parts)) {
		most := cell.Cost(cell.RateMax)
		if name == "max" {
			most = tenancy.CreditMax
		}
		amount, err := roundCost(field+" "+name, parts[name], most)
		if err != nil {
			return "", err
		}
		pairs = append(pairs, name+"="+amount)
	}
	return strings.Join(pairs, ","), nil
}

// roundCost leaves a text that is not a float for the table to read or reject.
func roundCost(field, text string, most cell.Cost) (string, error) {
	if f, err := strconv.ParseFloat(text, 64); err == nil {
		cost, err := cell.ParseCost(field, f, most)
		return cell.FormatUnits(int64(cost)), err
	}
	return text, nil
}

// releasedValues keeps the meaning of the spellings that 0.18.0 read differently for a tenant than
// for a plan. They are not extended to plans, where an unset shell variable would remove a limit
// from many tenants.
func (f *settingFlags) releasedValues(s tenancy.Setting, values []string) []string {
	if !f.ofTenant {
		return values
	}

	term, isTerm := s.Term()
	isCount := s == tenancy.SettingRunningMax || s == tenancy.SettingBacklogJobsMax ||
		hasForm(s, tenancy.FormCount) && term != tenancy.TermSubmitRate
	isText := s == tenancy.SettingTimeZone || isTerm && !isCount && !hasForm(s, tenancy.FormBytes)
	if isText { // only the last value is read, and an empty one means none
		return []string{cmp.Or(values[len(values)-1], "0")}
	}

	values = slices.Clone(values)
	for i, value := range values {
		if n, err := strconv.ParseInt(value, 0, 64); err == nil && isCount { // 010 is octal
			values[i] = strconv.FormatInt(n, 10)
		}
	}
	return values
}
