/** For `hotpair run`: never confirms an output, and hangs on a poison input after SIGUSR2. */
export const app = {
  init: () => ({}),
  process(_state, { data, source }, ctx) {
    if (source === 'poison') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
    ctx.send(data)
  },
  deliver: () => new Promise(() => {}),
}

export async function feed(member) {
  const data = Buffer.from('x')
  process.on('SIGUSR2', () => void member.receive(data, { source: 'poison', seq: 1 }))
  await member.until('primary')
  await Promise.all(Array.from({ length: 9 }, () => member.receive(data)))
  process.stderr.write('fed\n')
}
