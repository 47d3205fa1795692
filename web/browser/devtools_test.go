package browser

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// chromium is a browser of the test's own, which it talks to in the DevTools protocol: JSON through two pipes, with a
// zero byte after each message.
type chromium struct {
	cmd    *exec.Cmd
	to     *os.File
	events func(method string, params json.RawMessage) // called for each, one after the other
	netLog string                                      // path of the log of what the browser did on the network

	mu    sync.Mutex
	last  int                 // number of the last command; guarded by mu
	heard map[int]chan answer // by the number of their command; guarded by mu; nil: the browser has ended
}

// answer is a message of the browser: what a command gave, or an event.
type answer struct {
	ID     int
	Result json.RawMessage
	Error  *struct{ Message string }
	Method string
	Params json.RawMessage
}

// quiet keeps the browser from asking its maker for anything. What it asks for all the same has a name, and it
// resolves none.
var quiet = []string{
	"--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-default-apps", "--disable-extensions",
	"--disable-domain-reliability", "--no-pings", "--no-first-run", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
}

// lean keeps the browser from starting renderers for its own user interface, which take a third of the time of its start.
const lean = "--disable-features=PreloadTopChromeWebUI,WebUIOmniboxPopup,WebUIOmniboxAimPopup,InitialWebUI,WebUIReloadButton,SpareRendererForSitePerProcess"

// open starts a browser, whose end the test waits for.
func open(t *testing.T, binary string, events func(method string, params json.RawMessage)) *chromium {
	t.Helper()
	dir := t.TempDir()
	c := &chromium{events: events, heard: map[int]chan answer{}, netLog: filepath.Join(dir, "net.json")}
	args := append([]string{"--headless", "--disable-gpu", "--hide-scrollbars", "--remote-debugging-pipe", lean,
		"--user-data-dir=" + filepath.Join(dir, "profile"), "--log-net-log=" + c.netLog}, quiet...)
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // it does not start as root with one
	}
	in, to, err := os.Pipe()
	from, out, err2 := os.Pipe()
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	c.to = to
	c.cmd = exec.Command(binary, append(args, "about:blank")...)
	c.cmd.ExtraFiles = []*os.File{in, out} // 3 and 4, as the flag has it
	var log bytes.Buffer
	c.cmd.Stderr = &log
	if err := c.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	in.Close()
	out.Close()
	read := make(chan struct{})
	go func() {
		defer close(read)
		c.read(from)
	}()
	t.Cleanup(func() {
		c.close()
		if <-read; t.Failed() {
			for line := range strings.Lines(log.String()) {
				if !strings.Contains(line, "dbus/") { // most machines under test have none
					t.Logf("the browser said: %s", line)
				}
			}
		}
	})
	return c
}

// close ends the browser and waits for it. It may be called again.
func (c *chromium) close() {
	if c.cmd.ProcessState != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := c.call(ctx, "", "Browser.close", nil, nil); err != nil {
		c.cmd.Process.Kill()
	}
	c.to.Close()
	c.cmd.Wait()
}

func (c *chromium) read(from *os.File) {
	defer from.Close()
	for in := bufio.NewReader(from); ; {
		text, err := in.ReadBytes(0)
		if err != nil {
			break
		}
		var a answer
		if err := json.Unmarshal(text[:len(text)-1], &a); err != nil {
			panic(fmt.Sprintf("the browser says %q: %v", text, err))
		}
		if a.ID == 0 {
			c.events(a.Method, a.Params)
			continue
		}
		c.mu.Lock()
		heard := c.heard[a.ID]
		delete(c.heard, a.ID)
		c.mu.Unlock()
		heard <- a
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, heard := range c.heard {
		close(heard)
	}
	c.heard = nil
}

// command is a message to the browser.
type command struct {
	ID      int    `json:"id"`
	Session string `json:"sessionId,omitempty"` // of a page
	Method  string `json:"method"`
	Params  any    `json:"params,omitempty"`
}

// call gives the browser a command, of a page unless the session is empty, and reads its result. There is one at a time.
func (c *chromium) call(ctx context.Context, session, method string, params, result any) error {
	heard := make(chan answer, 1)
	c.mu.Lock()
	c.last++
	text, err := json.Marshal(command{c.last, session, method, params})
	if c.heard == nil {
		err = errors.New("the browser has ended")
	} else {
		c.heard[c.last] = heard
	}
	c.mu.Unlock()
	if err == nil {
		_, err = c.to.Write(append(text, 0))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	select {
	case a, ok := <-heard:
		switch {
		case !ok:
			return fmt.Errorf("%s: the browser has ended", method)
		case a.Error != nil:
			return fmt.Errorf("%s: %s", method, a.Error.Message)
		case result != nil:
			return json.Unmarshal(a.Result, result)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%s: %w", method, context.Cause(ctx))
	}
}
