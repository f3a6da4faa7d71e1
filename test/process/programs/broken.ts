/** A module for `hotpair run` whose primary holds its outputs, as only a handover may. */

export const app = { init: () => ({}), process() {}, deliver() {} }

export async function feed(member): Promise<void> {
  await member.until('primary')
  member.server.switchover.holdOutputs()
}
