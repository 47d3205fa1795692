package badgerfiles

import (
	"math"
	"os"
	"reflect"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/ristretto/v2/z"
)

// Badger has no options for what this file does, so it uses unexported fields. If a program links another release of
// Badger that lacks one of them, the function has no effect. No promise of durability depends on these functions.
//
// Only Badger's commits change these fields. So none of the functions may run during a commit.

// OpenLog is a log file that Badger has mapped into memory. It is valid until the next commit.
type OpenLog struct {
	Number uint32
	File   *os.File
	Data   []byte // the whole mapping; nil: the log is unknown
	End    int    // offset of the next entry, if Badger appends to this file
}

// CurrentWAL returns the write-ahead log to which Badger appends.
func CurrentWAL(db *badger.DB) OpenLog {
	file := field(reflect.ValueOf(db), "mt", "wal")
	end := pointerTo[uint32](file, "writeAt")
	if end == nil {
		return OpenLog{}
	}

	log := describe(file)
	log.End = int(*end)
	return log
}

// CurrentValueLog returns the file of the value log to which Badger appends.
func CurrentValueLog(db *badger.DB) OpenLog {
	number := pointerTo[uint32](reflect.ValueOf(db), "vlog", "maxFid")
	end := pointerTo[atomic.Uint32](reflect.ValueOf(db), "vlog", "writableLogOffset")
	if number == nil || end == nil {
		return OpenLog{}
	}

	log := ValueLog(db, *number)
	log.End = int(end.Load())
	return log
}

// ValueLog returns the file of the value log that has a number.
func ValueLog(db *badger.DB, number uint32) OpenLog {
	files := field(reflect.ValueOf(db), "vlog", "filesMap")
	if files.Kind() != reflect.Map || files.Type().Key() != reflect.TypeOf(number) {
		return OpenLog{}
	}
	return describe(files.MapIndex(reflect.ValueOf(number)))
}

// EndValueLog makes Badger begin a new file of the value log after its next commit.
func EndValueLog(db *badger.DB) {
	if entries := pointerTo[uint32](reflect.ValueOf(db), "vlog", "numEntriesWritten"); entries != nil {
		*entries = math.MaxUint32 / 2 // above Options.ValueLogMaxEntries, with room to count on
	}
}

// StoreInValueLog makes Badger write an entry's value to the value log, however small it is.
func StoreInValueLog(e *badger.Entry) {
	if threshold := pointerTo[int64](reflect.ValueOf(e), "valThreshold"); threshold != nil {
		*threshold = 1
	}
}

// describe converts Badger's type logFile.
func describe(file reflect.Value) OpenLog {
	number := pointerTo[uint32](file, "fid")
	mapped := pointerTo[*z.MmapFile](file, "MmapFile")
	if number == nil || mapped == nil || *mapped == nil {
		return OpenLog{}
	}
	return OpenLog{Number: *number, File: (*mapped).Fd, Data: (*mapped).Data}
}

// field follows a path of field names through structs and pointers. It returns the zero Value if there is no such field.
func field(v reflect.Value, path ...string) reflect.Value {
	for _, name := range path {
		v = reflect.Indirect(v)
		if v.Kind() != reflect.Struct {
			return reflect.Value{}
		}
		v = v.FieldByName(name)
	}
	return v
}

// pointerTo returns the address of a field, or nil unless it exists and has the type T.
func pointerTo[T any](v reflect.Value, path ...string) *T {
	v = field(v, path...)
	if !v.CanAddr() || v.Type() != reflect.TypeFor[T]() {
		return nil
	}
	return (*T)(v.Addr().UnsafePointer())
}
