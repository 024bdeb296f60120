import { sleep } from '../../../src/blocks/core/block-context.ts'
import { currentCall } from '../../../src/blocks/service/call-context.ts'
import { ResiliencePolicy } from '../../../src/blocks/service/resilience-policy.ts'
import { verify } from '../../support/guarantee.ts'
import type { Application, Feature } from '../harness/feature.ts'
import type { World } from '../harness/world.ts'
import { type Operation, operation, type Setup, setup } from './generator.ts'
import { type Call, guarantees, type History } from './guarantees.ts'

const REST_MS_MAX = 60_000
/** How long a function that overruns takes, in timeouts. */
const OVERRUN = 3

/** Uses the class behind `guard`, which accepts a virtual clock. A guard has no stored state, so its process never crashes. */
function create(world: World, drawn: Setup): Application<Operation> {
  const { timeoutMs = 5_000 } = drawn.options
  const history: History = { ...drawn, timeoutMs, calls: [], states: [] }
  let running = 0
  const started = world.spawn('caller').then(({ connection: { runtime } }) => {
    const dependency = async ({ id, attempts, ending, duration, obeysSignal }: Call): Promise<number> => {
      attempts.push(++running)
      const durationMs = timeoutMs * (ending === 'overrun' ? OVERRUN : duration)
      await sleep(runtime, durationMs, obeysSignal ? currentCall()!.signal : undefined).finally(
        () => running--,
      )
      if (ending === 'failure' || ending === 'not found') throw ending
      return id
    }
    const onBreaker = (state: string): void => {
      world.log(`the breaker is ${state}`)
      history.states.push(state)
    }
    return { runtime, policy: new ResiliencePolicy(runtime, dependency, { ...drawn.options, onBreaker }) }
  })

  async function apply({ calls, pause, ending, ...timing }: Operation): Promise<void> {
    const { runtime, policy } = await started
    const startMs = Date.now()
    for (let i = 0; i < calls; i++) {
      const call: Call = {
        ...timing,
        ending: drawn.isHealthy ? 'success' : ending,
        id: history.calls.length,
        attempts: [],
      }
      history.calls.push(call)
      void policy
        .call([call])
        .then((outcome) => Object.assign(call, { outcome, tookMs: Date.now() - startMs }))
    }
    await sleep(runtime, pause * timeoutMs)
  }

  return {
    waitMsMax: 10_000,
    start: async () => void (await started),
    apply,
    async finish() {
      await sleep((await started).runtime, REST_MS_MAX + OVERRUN * timeoutMs)
      // The dependency has recovered. Steady traffic, with slow responses, must close the breaker before it ends.
      const slow = { calls: 1, ending: 'success', duration: 0.45, obeysSignal: false, pause: 0.02 } as const
      for (let i = 0; i < 100; i++) await apply(slow)
      history.stateUnderTraffic = history.states.at(-1) ?? 'closed'
      await apply({ ...slow, calls: 0, pause: 2 })
      await apply(slow)
      return []
    },
    check: async () => verify(guarantees, history),
    cleanUp: async () => undefined,
  }
}

export const guard: Feature<Setup, Operation> = { setup, operation, permanentRows: /^$/, create }
