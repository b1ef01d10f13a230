// The throwaway server, as a user's test sees it.

package quoratetest_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	kit "quorate.io/quorate/internal/testkit"
	"quorate.io/quorate/internal/testserver"
	"quorate.io/quorate/quoratetest"
)

func TestMain(m *testing.M) {
	testserver.UseCheckout()
	m.Run()
}

func isEmpty(directory string) bool { return len(kit.Must(os.ReadDir(directory))) == 0 }

func TestServerIgnoresTheEnvironmentAndEndsWithItsTest(t *testing.T) {
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	t.Setenv("PATH", filepath.Dir(os.Getenv("QUORATE_BINARY"))+":"+os.Getenv("PATH"))
	t.Setenv("QUORATE_BINARY", "")
	t.Setenv("QUORATE_CREDENTIALS", filepath.Join(temporary, "absent.pem"))
	t.Setenv("QUORATE_CONFIG", filepath.Join(temporary, "absent.toml"))
	var server *quoratetest.Server
	t.Run("a test", func(t *testing.T) {
		server = quoratetest.NewServer(t)
		kit.Must(server.Open(t, nil).Register(t.Context(), "shop", "127.0.0.1:80", nil))
	})
	kit.Equal(t, "the process is gone", errors.Is(syscall.Kill(server.PID, 0), syscall.ESRCH), true)
	kit.Equal(t, "the data is gone", isEmpty(temporary), true)
	kit.Equal(t, server.Log(), strings.Contains(server.Log(), server.Endpoint), true)
	server.Stop()
}

func TestServerEndsWithAKilledProcess(t *testing.T) {
	if os.Getenv("IS_CHILD") != "" {
		quoratetest.NewServer(t)
		syscall.Kill(os.Getpid(), syscall.SIGKILL)
	}
	temporary := t.TempDir()
	child := exec.Command(os.Args[0], "-test.run", t.Name())
	child.Env = append(os.Environ(), "IS_CHILD=1", "TMPDIR="+temporary)
	kit.Equal(t, "the child's end", child.Run().Error(), "signal: killed")
	kit.Eventually(t, "the server has ended and its data is gone", func() bool { return isEmpty(temporary) })
}

func TestErrorsSayWhatToDo(t *testing.T) {
	_, err := quoratetest.Start("--no-such-flag")
	kit.Equal(t, err.Error(), strings.Contains(err.Error(), "--no-such-flag"), true)
	t.Setenv("QUORATE_BINARY", "")
	t.Setenv("PATH", t.TempDir())
	_, err = quoratetest.Start()
	kit.Equal(t, err.Error(), strings.Contains(err.Error(), "set QUORATE_BINARY"), true)
}

func TestSupervisorIsThatOfTheOtherPackages(t *testing.T) {
	original := kit.Must(os.ReadFile("../../../packages/python/quorate_server/supervise.sh"))
	kit.Equal(t, "supervise.sh", string(kit.Must(os.ReadFile("supervise.sh"))), string(original))
}
