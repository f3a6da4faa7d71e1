// KeeperHandle in lib/native/binding.ts. The end of the environment destroys an open handle.
#include <memory>
#include <utility>

#include "addon/addon.hpp"
#include "addon/handle.hpp"
#include "addon/js_error.hpp"
#include "vigil/keeper.hpp"

namespace hotpair::addon {
namespace {

class KeeperObject final {
 public:
  static constexpr const char* kClassName = "KeeperHandle";

  explicit KeeperObject(std::unique_ptr<vigil::Keeper> keeper) noexcept
      : keeper_(std::move(keeper)) {}

  Napi::Value pid(const Napi::CallbackInfo& info) {
    return Napi::Number::New(info.Env(), keeper_ == nullptr ? 0 : keeper_->pid());
  }

  Napi::Value close(const Napi::CallbackInfo&) {
    keeper_.reset();
    return {};
  }

 private:
  std::unique_ptr<vigil::Keeper> keeper_;
};

Napi::Value open_keeper(const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  auto keeper = vigil::Keeper::start();
  if (!keeper.ok()) {
    throw_error(env, keeper.error());
    return {};
  }
  return Handle<KeeperObject>::open(env, AddonData::of(env).keeper_class,
                                    std::make_unique<KeeperObject>(std::move(keeper).value()));
}

}  // namespace

void register_keeper(Napi::Env env, Napi::Object exports) {
  using Class = Handle<KeeperObject>;
  AddonData::of(env).keeper_class =
      Class::define(env, {
                             Class::getter<&KeeperObject::pid>("pid"),
                             Class::method<&KeeperObject::close>("close"),
                         });
  exports["openKeeper"] = Napi::Function::New<open_keeper>(env, "openKeeper");
}

}  // namespace hotpair::addon
