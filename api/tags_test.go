package api

import (
	"net/http"
	"strings"
	"testing"

	"grapevine/api/apipb/apipbconnect"
)

// A node signs its tags. So strangers cannot set them.
func TestSetTagsIsForTheOperator(t *testing.T) {
	for _, public := range []bool{false, true} {
		isSet := false
		w := newWorld(t, func(c *Config) {
			c.Public = public
			c.SetTags = func(set map[string]string, _ []string) (map[string]string, error) { isSet = true; return set, nil }
		})
		r := w.request(http.MethodPost, apipbconnect.NodeSetTagsProcedure, `{"set":{"role":"gateway"}}`)
		r.Header.Set("Content-Type", "application/json")
		if status, answer := w.do(r); isSet == public || strings.Contains(answer, `{"tags":{"role":"gateway"}}`) == public {
			t.Errorf("public %v: tags set %v, status %d, %s", public, isSet, status, answer)
		}
	}
}
