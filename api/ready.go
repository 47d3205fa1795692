package api

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	"grapevine/internal/client/apicall"
)

// maxReasonBytes is how much of an answer of /readyz is read.
const maxReasonBytes = 16 << 10

// NotReady returns why the node is not ready, or "" if it is. Unlike Status it is answered by an overloaded node too.
func (c *Client) NotReady(ctx context.Context) (reason string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.conn.URL+"/readyz", nil)
	if err != nil {
		return "", apicall.Of(c).Explain(err)
	}
	res, err := c.conn.HTTP.Do(req)
	if err != nil {
		return "", apicall.Of(c).Explain(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxReasonBytes))
	switch text := strings.TrimSpace(string(body)); {
	case err != nil:
		return "", apicall.Of(c).Explain(err)
	case res.StatusCode == http.StatusOK:
		return "", nil
	case res.StatusCode == http.StatusServiceUnavailable && text != "":
		return text, nil
	default:
		return "", fmt.Errorf("node at %s: /readyz answers %s: %.300s", c.conn.Addr, res.Status, text)
	}
}
