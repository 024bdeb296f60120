// Fails a quick test or a simulation that uses the real world. Unlike the tidy rule, it also sees indirect uses, such
// as the timers of a `Dure` that has no virtual runtime. It runs before each file, in a process that many files share.
import childProcess from 'node:child_process'
import { syncBuiltinESMExports } from 'node:module'
import { Server, Socket } from 'node:net'
import timers from 'node:timers/promises'
import { afterAll, vi } from 'vitest'
import { REAL_WORLD_ADVICE } from './kinds.ts'

const STATE = Symbol.for('dure.test.realWorldGuard')
const shared = globalThis as {
  [STATE]?: { firstUse: Error | undefined; readonly timeouts: NodeJS.Timeout[] }
}
const isInstalled = STATE in shared
const state = (shared[STATE] ??= { firstUse: undefined, timeouts: [] })

if (!isInstalled) {
  // Vitest's fake timers probe `setTimeout` once, on their first use.
  vi.isFakeTimers()
  // `testDure` imports its timers from `node:timers`, so it is exempt. They only let pending I/O finish.
  watch(globalThis, ['setTimeout', 'setInterval'], 'a real timer')
  watch(timers, ['setTimeout', 'setInterval'], 'a real timer')
  watch(Server.prototype, ['listen'], 'a socket')
  watch(Socket.prototype, ['connect'], 'a socket')
  watch(childProcess.ChildProcess.prototype, ['spawn'], 'a process')
  watch(childProcess, ['spawnSync', 'execSync', 'execFileSync'], 'a process')
  process.on('worker', () => record('a thread'))
  syncBuiltinESMExports()
}

afterAll(() => {
  // A timer that renews itself would otherwise fail all later files too.
  for (const timeout of state.timeouts.splice(0)) clearTimeout(timeout)
  const { firstUse } = state
  state.firstUse = undefined
  if (firstUse !== undefined) throw firstUse
})

/** The use is only recorded, because the code under test could catch an error. */
function record(what: string): void {
  state.firstUse ??= new Error(`this file uses ${what}: ${REAL_WORLD_ADVICE}`)
}

function watch(owner: object, names: readonly string[], what: string): void {
  for (const name of names) {
    const watched = new Proxy(Reflect.get(owner, name), {
      apply(original, self, args) {
        record(what)
        const result = Reflect.apply(original, self, args)
        if (owner === globalThis) state.timeouts.push(result as NodeJS.Timeout)
        return result
      },
    })
    Reflect.set(owner, name, watched)
  }
}
