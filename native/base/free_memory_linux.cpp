// Reads /proc and /sys/fs/cgroup; see free_memory.hpp.
// It takes no memory itself: a file's text is read up to 4 KiB, and what is asked for stands there.
#if defined(__linux__)

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "base/free_memory.hpp"
#include "base/unique_fd.hpp"

namespace hotpair {
namespace {

constexpr const char* kGroups = "/sys/fs/cgroup";
using Text = std::array<char, 4096>;
using Path = std::array<char, 512>;

// The beginning of a file, ended by a zero; empty when it cannot be read.
Text text_of(const char* path) noexcept {
  Text text{};
  const UniqueFd file(::open(path, O_RDONLY | O_CLOEXEC));
  if (!file.is_open()) return text;
  std::size_t length = 0;
  while (length < text.size() - 1) {
    const ssize_t count = ::read(file.get(), text.data() + length, text.size() - 1 - length);
    if (count < 0 && errno == EINTR) continue;
    if (count <= 0) break;
    length += static_cast<std::size_t>(count);
  }
  text[length] = '\0';
  return text;
}

// The number behind `name` at the beginning of a line; 0 when it is not there.
std::uint64_t entry(const Text& text, const char* name) noexcept {
  const std::size_t length = std::strlen(name);
  const char* line = text.data();
  while (line != nullptr && std::strncmp(line, name, length) != 0) {
    line = std::strchr(line, '\n');
    if (line != nullptr) ++line;
  }
  return line == nullptr ? 0 : std::uint64_t{std::strtoull(line + length, nullptr, 10)};
}

Text text_in(const char* folder, const char* name) noexcept {
  Path path{};
  const int length = std::snprintf(path.data(), path.size(), "%s/%s", folder, name);
  if (length < 0 || static_cast<std::size_t>(length) >= path.size()) return {};
  return text_of(path.data());
}

// UINT64_MAX for "max" or a missing file.
std::uint64_t limit_of(const Text& text) noexcept {
  return text[0] < '0' || text[0] > '9' ? UINT64_MAX : std::strtoull(text.data(), nullptr, 10);
}

// `group` is empty or starts with a slash.
std::uint64_t room_with_ancestors(const Path& mount, std::string_view group) noexcept {
  Path folder{};
  // A container without a cgroup namespace is shown the host's path, but mounts only a subtree.
  for (;; group.remove_prefix(std::min(group.find('/', 1), group.size()))) {
    const int written = std::snprintf(folder.data(), folder.size(), "%s%.*s", mount.data(),
                                      static_cast<int>(group.size()), group.data());
    const bool fits = written > 0 && static_cast<std::size_t>(written) < folder.size();
    if (group.empty() || (fits && ::access(folder.data(), F_OK) == 0)) break;
  }
  // A limit of any group above holds for this one too.
  std::uint64_t room = UINT64_MAX;
  while (std::strlen(folder.data()) >= std::strlen(mount.data())) {
    room = std::min(room, room_in_group(folder.data()));
    *std::strrchr(folder.data(), '/') = '\0';
  }
  return room;
}

// Removes the text up to and including the next `separator`, and returns it without that.
std::string_view take_field(std::string_view& text, char separator) noexcept {
  const std::string_view field(text.data(), std::min(text.find(separator), text.size()));
  text.remove_prefix(std::min(field.size() + 1, text.size()));
  return field;
}

}  // namespace

std::uint64_t room_in_all_groups(const char* root, std::string_view membership) noexcept {
  std::uint64_t room = UINT64_MAX;
  while (!membership.empty()) {
    // ID:CONTROLLERS:PATH, without controllers in v2. A hybrid host has lines of both versions.
    std::string_view line = take_field(membership, '\n');
    take_field(line, ':');
    const std::string_view controllers = take_field(line, ':');
    const bool is_v1 = !controllers.empty();
    if (is_v1 && controllers.find("memory") == std::string_view::npos) continue;
    Path mount{};
    std::snprintf(mount.data(), mount.size(), "%s%s", root, is_v1 ? "/memory" : "");
    room = std::min(room, room_with_ancestors(mount, line));
  }
  return room;
}

std::uint64_t room_in_group(const char* folder) noexcept {
  Text limit = text_in(folder, "memory.max");
  const bool is_v1 = limit[0] == '\0';
  if (is_v1) limit = text_in(folder, "memory.limit_in_bytes");
  // Above memory.high, the kernel throttles the process.
  std::uint64_t most = std::min(limit_of(limit), limit_of(text_in(folder, "memory.high")));
  if (most == UINT64_MAX) return UINT64_MAX;
  const Text usage = text_in(folder, is_v1 ? "memory.usage_in_bytes" : "memory.current");
  const Text parts = text_in(folder, "memory.stat");
  // v1 only: includes the ancestors that a container cannot see.
  const std::uint64_t inherited = entry(parts, "hierarchical_memory_limit ");
  if (inherited > 0) most = std::min(most, inherited);
  // v1 writes "no limit" as the last page boundary below 2^63.
  if (most >= std::uint64_t{1} << 62) return UINT64_MAX;
  const std::uint64_t used = std::strtoull(usage.data(), nullptr, 10);
  // What lies in shared memory counts as a file there, but has no disk to go back to.
  const std::uint64_t files = entry(parts, is_v1 ? "total_cache " : "file ");
  const std::uint64_t shared = entry(parts, is_v1 ? "total_shmem " : "shmem ");
  const std::uint64_t returnable = files > shared ? files - shared : 0;
  const std::uint64_t held = used > returnable ? used - returnable : 0;
  return most > held ? most - held : 0;
}

std::uint64_t free_memory() noexcept {
  const Text facts = text_of("/proc/meminfo");
  const std::uint64_t available = entry(facts, "MemAvailable:") * 1024;
  const std::uint64_t machine =
      available > 0 ? available + entry(facts, "SwapFree:") * 1024 : UINT64_MAX;
  return std::min(machine, room_in_all_groups(kGroups, text_of("/proc/self/cgroup").data()));
}

}  // namespace hotpair

#endif
