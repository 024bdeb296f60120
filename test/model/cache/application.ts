import { sleep } from '../../../src/blocks/core/block-context.ts'
import { DureError } from '../../../src/foundation/errors.ts'
import { verify } from '../../support/guarantee.ts'
import { HOUR_MS, pick } from '../harness/draw.ts'
import type { Application, Feature } from '../harness/feature.ts'
import type { Process, World } from '../harness/world.ts'
import { type Operation, operation, type Setup, setup } from './generator.ts'
import { guarantees, type History, type Lookup, type Source } from './guarantees.ts'

type Of<Kind> = Extract<Operation, { kind: Kind }>

function create(world: World, drawn: Setup): Application<Operation> {
  const options = { ttlMs: HOUR_MS, staleMs: 0, localMs: 0, computeTimeoutMs: 60_000, ...drawn.options }
  const history: History = {
    options,
    sources: [],
    lookups: [],
    invalidations: [],
    tagInvalidations: [],
    disconnected: new Set(),
    skewMs: 0,
  }
  const offlineUntilMs = new Map<Process, number>()
  const event = (key: string, what: string) => ({
    key,
    line: world.log(`${world.trace.length + 1}: ${what} ${key}`),
    atMs: Date.now(),
  })

  function lookUp(process: Process, { key, entry, durationMs, ending }: Of<'look up'>): void {
    if (process.state !== 'up') return
    const { runtime } = process.connection
    const lookup: Lookup = { ...event(key, `${process.name} looks up`), process, tags: entry.tags }
    history.lookups.push(lookup)
    const compute = async ({ signal }: { signal: AbortSignal }): Promise<number> => {
      // A caller that has waited this long computes without the store.
      if (Date.now() - lookup.atMs > 2 * options.computeTimeoutMs) history.disconnected.add(process)
      const source: Source = {
        ...event(key, `${process.name} computes`),
        ...entry,
        process,
        calledAtMs: lookup.atMs,
        endedAtMs: Infinity,
      }
      history.sources.push(source)
      const end = (): void => void (source.endedAtMs = Math.min(source.endedAtMs, Date.now()))
      signal.addEventListener('abort', end)
      process.onExit.add(end)
      if (process.state === 'gone') end()
      await sleep(runtime, ending === 'hangs' ? HOUR_MS : durationMs)
      end()
      if (ending === 'throws') throw source.line
      return source.line
    }
    const caller = new AbortController()
    if (ending === 'caller aborts') runtime.timer(100, () => caller.abort())
    process.dure
      .cache('answers', options)
      .getOrCompute(key, compute, { ...entry, signal: caller.signal })
      .then(
        (value) => (lookup.outcome = { value }),
        (error: unknown) => (lookup.outcome = { error }),
      )
  }

  function invalidate({ key, entry: wanted, method }: Of<'invalidate'>): Promise<unknown> {
    // The smallest cache has no room for the options of a value, so `set` would refuse them.
    const entry = options.sizeBytesMax === 5 ? {} : wanted
    const cache = world.producers[0]!.cache('answers', options)
    const write = event(key, method)
    history.invalidations.push(...(method === 'clear' ? ['a', 'b'] : [key]).map((key) => ({ ...write, key })))
    if (method !== 'set') return method === 'clear' ? cache.clear() : cache.delete(key)
    history.sources.push({ ...write, ...entry, endedAtMs: write.atMs })
    return cache.set(key, write.line, entry)
  }

  function invalidateTags({ tags }: Of<'invalidate tags'>): Promise<void> {
    history.tagInvalidations.push(...tags.map((tag) => event(tag, 'invalidate the tag')))
    return world.producers[0]!.cache('answers', options).invalidate({ tags })
  }

  return {
    async start(process) {
      const { store } = process.connection
      for (const method of ['get', 'getMany', 'commit', 'delete']) {
        const send = Reflect.get(store, method).bind(store)
        Reflect.set(store, method, async (...args: unknown[]) => {
          if (Date.now() >= (offlineUntilMs.get(process) ?? 0)) return send(...args)
          history.disconnected.add(process)
          throw new DureError('unavailable', 'no connection')
        })
      }
    },
    async apply(next) {
      if (next.kind === 'invalidate') await invalidate(next)
      else if (next.kind === 'invalidate tags') await invalidateTags(next)
      else if (next.kind === 'disconnect')
        offlineUntilMs.set(pick(world.workers, next.worker)!, Date.now() + next.durationMs)
      else for (const worker of next.workers) lookUp(pick(world.workers, worker)!, next)
    },
    finish: async () =>
      history.lookups
        .filter(({ outcome, process }) => !outcome && process.state !== 'gone')
        .map(({ line }) => `lookup ${line}`),
    check: async () => verify(guarantees, { ...history, skewMs: world.skewMs }),
    cleanUp: async () => undefined,
  }
}

export const cache: Feature<Setup, Operation> = { setup, operation, permanentRows: /^$/, create }
