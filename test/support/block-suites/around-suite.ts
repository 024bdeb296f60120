import { AsyncLocalStorage } from 'node:async_hooks'
import { expect, test } from 'vitest'
import { undoAlways } from '../../../src/blocks/saga/testing/undo-always.ts'
import type { Around, Closable, Dure, HandlerCall } from '../../../src/entries/index.ts'
import { eventually } from '../waiting.ts'

const current = new AsyncLocalStorage<HandlerCall>()
const errors = new WeakMap<HandlerCall, unknown>()

/** The `around` of the clients of `aroundSuite`. It hides results and errors, which must change no outcome. */
export const around: Around = async (call, next) => {
  await current.run(call, next).catch((error) => errors.set(call, error))
}

interface Kind {
  readonly call: Partial<HandlerCall>
  /** Starts a worker with this handler, and gives it one piece of work with the key `acme`. */
  start(dure: Dure, name: string, handler: () => void): Promise<Closable>
}

const key = (): string => 'acme'
const retrying = { backoffMs: 0 }

export const handlerKinds: Readonly<Record<string, Kind>> = {
  job: {
    call: { kind: 'job' },
    async start(dure, name, handler) {
      await dure.queue(name, { key }).add(1)
      return dure.queue(name).work(handler, retrying)
    },
  },
  batch: {
    call: { kind: 'job', ids: ['only'] },
    async start(dure, name, handler) {
      await dure.queue(name, { key }).add(1, { idempotencyKey: 'only' })
      return dure.queue(name).workMany(handler, { size: 5, ...retrying })
    },
  },
  event: {
    call: { kind: 'event', group: 'g' },
    async start(dure, name, handler) {
      await dure.topic(name, { key }).publish(1, { timeoutMs: 60_000 })
      return dure.topic(name).subscribe('g', handler, retrying)
    },
  },
  projection: {
    call: { kind: 'projection' },
    async start(dure, name, handle) {
      const from = dure.topic(name, { key })
      await from.publish(1, { timeoutMs: 60_000 })
      return dure.projection(name, { from, version: 1, handle }).run()
    },
  },
  step: {
    call: { kind: 'step', id: 'run', step: 'charge' },
    async start(dure, name, handler) {
      const saga = dure.saga(name, (steps) => steps.step('charge', handler, retrying), { key })
      await saga.start(1, { id: 'run' })
      return saga.work()
    },
  },
  undo: {
    call: { kind: 'undo', id: 'run', step: 'charge' },
    async start(dure, name, undo) {
      const saga = dure.saga(
        name,
        (steps) => steps.step('charge', () => Promise.reject(new Error('declined')), { attempts: 1, undo }),
        { ...undoAlways, key },
      )
      await saga.start(1, { id: 'run' })
      return saga.work()
    },
  },
  schedule: {
    call: { kind: 'schedule', key: undefined },
    start: async (dure, name, handler) =>
      dure.schedule(name, { everyMs: 1_500 }, handler, { ...retrying, attempts: 2 }),
  },
}

/** `client` returns a client that was opened with the `around` of this file. */
export function aroundSuite(client: () => Dure, kinds = Object.keys(handlerKinds)): void {
  test.for(kinds)(
    'around wraps each %s handler, and sees its error but cannot hide it',
    { timeout: 120_000 },
    async (kind) => {
      const { call, start } = handlerKinds[kind]!
      const name = `around-${kind}`
      const failure = new Error('the first attempt fails')
      const calls: HandlerCall[] = []
      await using _worker = await start(client(), name, () => {
        if (calls.push(current.getStore()!) === 1) throw failure
      })
      await eventually(() => calls.slice(0, 2)).toEqual(
        [1, 2].map((attempt) => ({ name, id: expect.any(String), key: 'acme', attempt, ...call })),
      )
      expect(errors.get(calls[0]!)).toBe(failure)
    },
  )
}
