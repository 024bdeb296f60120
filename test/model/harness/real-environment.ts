import { setTimeout } from 'node:timers/promises'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import type { Timer } from '../../../src/runtime/runtime.ts'
import type { Connection, Environment } from '../../support/virtual-environment.ts'
import { never } from './handler.ts'

type RealStore = Pick<Connection, 'store' | 'stall'>

/** A real store, on real time. A crash closes the connection under a process, which then never hears from it again. */
export function realEnvironment(open: () => Promise<RealStore>): Environment {
  const connections: Connection[] = []
  const closing: Promise<void>[] = []

  async function connect(name: string, onRequest: () => void): Promise<Connection> {
    const { store, ...faults } = await open()
    const timers: Timer[] = []
    let isDead = false
    const guarded = new Proxy(store, {
      get(_, property) {
        const member = Reflect.get(store, property)
        if (typeof member !== 'function') return member
        return (...args: unknown[]) => {
          onRequest()
          const result = member.apply(store, args)
          return result instanceof Promise ? result.finally(() => isDead && never()) : result
        }
      },
    })
    const connection: Connection = {
      ...faults,
      store: guarded,
      runtime: {
        ...nodeTime,
        name,
        timer(delayMs, fire) {
          const timer = nodeTime.timer(delayMs, fire)
          if (isDead) timer.cancel()
          timers.push(timer)
          return timer
        },
      },
      kill() {
        if (isDead) return
        isDead = true
        for (const timer of timers) timer.cancel()
        closing.push(store.close())
      },
    }
    connections.push(connection)
    return connection
  }

  return {
    isVirtual: false,
    connect,
    advance: (durationMs) => setTimeout(durationMs),
    complete: (call) => call,
    async [Symbol.asyncDispose]() {
      for (const connection of connections) connection.kill()
      await Promise.all(closing)
    },
  }
}
