// RowStoreHandle and RowSnapshotHandle in lib/native/binding.ts.
//
// Their memory is not reported to V8, which would answer its growth with full garbage collections.
#include <algorithm>
#include <array>
#include <cmath>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "addon/addon.hpp"
#include "addon/args.hpp"
#include "addon/bound_handle.hpp"
#include "tables/row_snapshot.hpp"
#include "tables/row_store.hpp"

namespace hotpair::addon {
namespace {

// The read_* functions return nothing, with an error pending, for an invalid argument.

std::optional<std::uint16_t> read_space(const BoundCall& call) {
  std::uint32_t space = 0;
  if (napi_get_value_uint32(call.env, call.arguments[0], &space) == napi_ok &&
      space <= UINT16_MAX) {
    return static_cast<std::uint16_t>(space);
  }
  napi_throw_type_error(call.env, nullptr, "the space must be a number from 0 to 65535");
  return {};
}

// Truncates the string to one byte less than `buffer`.
std::optional<std::string_view> read_latin1(napi_env env, napi_value text, std::span<char> buffer) {
  std::size_t size = 0;
  if (napi_get_value_string_latin1(env, text, buffer.data(), buffer.size(), &size) == napi_ok) {
    return std::string_view(buffer.data(), size);
  }
  napi_throw_type_error(env, nullptr, "keys and values must be strings");
  return {};
}

std::optional<std::span<std::uint8_t>> read_records(const BoundCall& call) {
  const auto bytes = bytes_of(call.env, {call.env, call.arguments[0]});
  if (!bytes) napi_throw_type_error(call.env, nullptr, "argument 0 must be a Uint8Array");
  return bytes;
}

template <typename Number>
napi_value number_result(napi_env env, Number number) {
  napi_value result = nullptr;
  napi_create_int64(env, static_cast<std::int64_t>(number), &result);
  return result;
}

napi_value latin1_result(napi_env env, std::string_view bytes) {
  napi_value result = nullptr;
  napi_create_string_latin1(env, bytes.empty() ? "" : bytes.data(), bytes.size(), &result);
  return result;
}

class RowSnapshotObject final {
 public:
  static constexpr const char* kClosedMessage = "the row snapshot is closed";

  explicit RowSnapshotObject(const tables::RowSnapshot& snapshot) : snapshot_(snapshot) {}

  static napi_value open(napi_env env, const tables::RowSnapshot& snapshot) {
    using Class = BoundHandle<RowSnapshotObject>;
    const auto methods = {
        Class::method<&RowSnapshotObject::read>("read"),
        Class::method<&RowSnapshotObject::clone>("clone"),
        Class::method<&RowSnapshotObject::discard>("discard"),
    };
    return Class::open(env, methods, snapshot);
  }

  napi_value read(const BoundCall& call) {
    const auto into = read_records(call);
    return into ? number_result(call.env, snapshot_.read(*into)) : nullptr;
  }

  napi_value clone(const BoundCall& call) { return open(call.env, snapshot_); }

  napi_value discard(const BoundCall& call) {
    napi_value result = nullptr;
    napi_get_boolean(call.env, snapshot_.discard(), &result);
    return result;
  }

 private:
  tables::RowSnapshot snapshot_;
};

class RowStoreObject final {
 public:
  static constexpr const char* kClosedMessage = "the row store is closed";

  explicit RowStoreObject(const tables::RowStore& store) : store_(store) {}

  static napi_value open(napi_env env, const tables::RowStore& store) {
    using Class = BoundHandle<RowStoreObject>;
    const auto methods = {
        Class::method<&RowStoreObject::get>("get"),
        Class::method<&RowStoreObject::set>("set"),
        Class::method<&RowStoreObject::count>("count"),
        Class::method<&RowStoreObject::scan>("scan"),
        Class::method<&RowStoreObject::apply>("apply"),
        Class::method<&RowStoreObject::load>("load"),
        Class::method<&RowStoreObject::digest>("digest"),
        Class::method<&RowStoreObject::memory_bytes>("memoryBytes"),
        Class::method<&RowStoreObject::snapshot>("snapshot"),
        Class::method<&RowStoreObject::count_range>("countRange"),
        Class::method<&RowStoreObject::fork>("fork"),
    };
    return Class::open(env, methods, store);
  }

  napi_value fork(const BoundCall& call) { return open(call.env, store_); }

  napi_value get(const BoundCall& call) {
    const auto key = read_key(call);
    if (!key) return nullptr;
    const auto value = store_.get(*key);
    return value ? latin1_result(call.env, *value) : nullptr;
  }

  napi_value set(const BoundCall& call) {
    const auto key = read_key(call);
    if (!key) return nullptr;
    napi_valuetype type = napi_string;
    napi_typeof(call.env, call.arguments[2], &type);
    std::vector<char> overflow;
    std::optional<std::string_view> value;
    if (type != napi_undefined) {
      value = read_value(call.env, call.arguments[2], overflow);
      if (!value) return nullptr;
    }
    if (key->bytes.size() > tables::kMaxKeyBytes ||
        (value && value->size() > tables::kMaxValueBytes)) {
      napi_throw_range_error(call.env, nullptr, "the key or the value is too long");
      return nullptr;
    }
    store_.set({*key, value});
    return number_result(call.env, store_.bytes());
  }

  napi_value count(const BoundCall& call) {
    const auto space = read_space(call);
    return space ? number_result(call.env, store_.count(*space)) : nullptr;
  }

  napi_value count_range(const BoundCall& call) {
    const auto from = read_key(call);
    if (!from) return nullptr;
    const auto to = read_latin1(call.env, call.arguments[2], value_buffer_);
    return to ? number_result(call.env, store_.tree().count({*from, {from->space, *to}})) : nullptr;
  }

  napi_value scan(const BoundCall& call) {
    const auto from = read_key(call);
    if (!from) return nullptr;
    const auto to = read_latin1(call.env, call.arguments[2], value_buffer_);
    if (!to) return nullptr;
    tables::Range range{*from, {from->space, *to}};
    double limit = 0;
    if (napi_get_value_bool(call.env, call.arguments[3], &range.is_reverse) != napi_ok ||
        napi_get_value_double(call.env, call.arguments[4], &limit) != napi_ok ||
        std::isnan(limit)) {
      napi_throw_type_error(call.env, nullptr, "reverse must be a boolean, and limit a number");
      return nullptr;
    }
    limit = std::clamp(std::ceil(limit), 0.0, double{UINT32_MAX});
    const auto records = store_.scan(range, static_cast<std::size_t>(limit));
    return latin1_result(call.env, tables::view_of(records.data(), records.size()));
  }

  napi_value apply(const BoundCall& call) {
    const auto changes = read_records(call);
    return changes && store_.apply(*changes) ? number_result(call.env, store_.bytes()) : nullptr;
  }

  napi_value load(const BoundCall& call) {
    const auto page = read_records(call);
    return page && store_.load(*page) ? number_result(call.env, store_.bytes()) : nullptr;
  }

  napi_value digest(const BoundCall& call) {
    napi_value result = nullptr;
    napi_create_bigint_uint64(call.env, store_.digest(), &result);
    return result;
  }

  napi_value memory_bytes(const BoundCall& call) {
    return number_result(call.env, store_.memory_bytes());
  }

  napi_value snapshot(const BoundCall& call) {
    return RowSnapshotObject::open(call.env, tables::RowSnapshot(store_.tree()));
  }

 private:
  std::optional<tables::Key> read_key(const BoundCall& call) {
    const auto space = read_space(call);
    if (!space) return {};
    const auto bytes = read_latin1(call.env, call.arguments[1], key_buffer_);
    if (!bytes) return {};
    return tables::Key{*space, *bytes};
  }

  std::optional<std::string_view> read_value(napi_env env, napi_value text,
                                             std::vector<char>& overflow) {
    const auto value = read_latin1(env, text, value_buffer_);
    if (!value || value->size() + 1 < value_buffer_.size()) return value;
    std::size_t size = 0;
    if (napi_get_value_string_latin1(env, text, nullptr, 0, &size) != napi_ok) return {};
    overflow.resize(std::min(size, tables::kMaxValueBytes + 1) + 1);
    return read_latin1(env, text, overflow);
  }

  tables::RowStore store_;
  // A string that is cut to one byte above the limit still compares the same with every key.
  std::array<char, tables::kMaxKeyBytes + 2> key_buffer_{};
  std::array<char, 8 * tables::kMaxKeyBytes> value_buffer_{};
};

Napi::Value open_row_store(const Napi::CallbackInfo& info) {
  return {info.Env(), RowStoreObject::open(info.Env(), tables::RowStore())};
}

}  // namespace

void register_row_store(Napi::Env env, Napi::Object exports) {
  exports["openRowStore"] = Napi::Function::New<open_row_store>(env, "openRowStore");
}

}  // namespace hotpair::addon
