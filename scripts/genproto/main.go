// Command genproto generates the Go code of the repository's .proto files. It
// compiles them itself, and runs the plugins at the versions in go.mod, so that
// protoc is not needed. Use scripts/generate.sh to run it.
//
// This program is for contributors.
package main

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/protoutil"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/pluginpb"
)

func main() {
	log.SetFlags(0)
	if err := run(context.Background()); err != nil {
		log.Fatal("genproto: ", err)
	}
}

func run(ctx context.Context) error {
	files, err := protoFiles()
	if err != nil {
		return err
	}
	compiler := protocompile.Compiler{
		Resolver:       protocompile.WithStandardImports(&protocompile.SourceResolver{}),
		SourceInfoMode: protocompile.SourceInfoStandard, // keeps the comments, which the plugins copy
	}
	compiled, err := compiler.Compile(ctx, files...)
	if err != nil {
		return err
	}
	for _, f := range compiled {
		request := &pluginpb.CodeGeneratorRequest{
			FileToGenerate: []string{f.Path()},
			Parameter:      proto.String("paths=source_relative"),
			ProtoFile:      []*descriptorpb.FileDescriptorProto{protoutil.ProtoFromFileDescriptor(f)},
		}
		plugins := []string{"google.golang.org/protobuf/cmd/protoc-gen-go"}
		if f.Services().Len() > 0 {
			plugins = append(plugins, "connectrpc.com/connect/cmd/protoc-gen-connect-go")
		}
		for _, plugin := range plugins {
			if err := generate(ctx, plugin, request); err != nil {
				return fmt.Errorf("%s, %s: %w", f.Path(), plugin, err)
			}
		}
	}
	return nil
}

// protoFiles returns the .proto files below the working directory.
func protoFiles() ([]string, error) {
	var files []string
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		isHidden := path != "." && strings.HasPrefix(d.Name(), ".")
		if err == nil && d.IsDir() && isHidden {
			return fs.SkipDir
		}
		if strings.HasSuffix(path, ".proto") {
			files = append(files, path)
		}
		return err
	})
	return files, err
}

// generate runs a plugin in the same way as protoc, and writes the files that the plugin returns.
func generate(ctx context.Context, plugin string, request *pluginpb.CodeGeneratorRequest) error {
	in, err := proto.Marshal(request)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "go", "run", plugin) // go tool would ignore GOFLAGS, and compile the standard library again
	cmd.Stdin, cmd.Stderr = bytes.NewReader(in), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return err
	}
	var response pluginpb.CodeGeneratorResponse
	if err := proto.Unmarshal(out, &response); err != nil {
		return err
	}
	if response.Error != nil {
		return fmt.Errorf("%s", *response.Error)
	}
	for _, f := range response.File {
		path := filepath.FromSlash(f.GetName())
		present, _ := os.ReadFile(path) // a missing file is written
		if string(present) == f.GetContent() {
			continue // a compiler may be reading it
		}

		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(f.GetContent()), 0o644); err != nil {
			return err
		}
	}
	return nil
}
