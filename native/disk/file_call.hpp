// One blocking call to the file system, as data, so that another thread can make it.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "base/file_facts.hpp"

namespace hotpair::disk {

// The order is that of `fileOperations` in lib/native/disk-threads.ts.
enum class Operation : std::uint8_t {
  kOpen,
  kClose,
  kWrite,
  kRead,
  kSync,
  kTruncate,
  kStat,
  kRename,
  kRemove,
  kList,
  kDropCache,
  kOverwrite,
  kWriteAndNote,
};

inline constexpr unsigned kOperations = static_cast<unsigned>(Operation::kWriteAndNote) + 1;

struct FileCall {
  Operation operation = Operation::kClose;
  int fd = -1;
  // The flags of kOpen, the offset of kRead, the length of kTruncate, or the note's descriptor.
  std::int64_t number = 0;
  std::string path;
  // The new name of kRename.
  std::string target;
  // What is written, or the one buffer that kRead fills. The caller keeps the memory valid.
  std::vector<std::span<std::uint8_t>> parts;

  // errno, or 0.
  int error = 0;
  // The descriptor of kOpen, or the bytes of kRead.
  std::int64_t result = 0;
  // Of kOpen and kStat, which follows symbolic links.
  FileFacts facts;
  // When that file was created, since 1970. 0 if the system does not say.
  std::int64_t birth_ns = 0;
  std::vector<std::string> names;
};

// kWrite writes everything or fails, and kRead stops early only at the end of the file. A new file
// gets mode 0600. kOverwrite is a kWrite at the start of the file. kWriteAndNote is a kWrite of all
// parts but the last, with which it then overwrites the note. It ignores a failure of that.
// thread: any
void perform(FileCall& call) noexcept;

}  // namespace hotpair::disk
