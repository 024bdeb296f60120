import { expect, test, vi } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Trouble } from '../../foundation/trouble.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import { rowKey } from './storage/saga-rows.ts'
import { undoAlways } from './testing/undo-always.ts'

const put = ({ store }: Dure, key: Uint8Array, value: string) =>
  store.commit({ operations: [{ kind: 'put', key, value: utf8(value) }] })

/** Rejects commits that write a key with this prefix, until the returned function is called. */
function forbid({ store }: Dure, prefix: string): () => void {
  const commit = store.commit.bind(store)
  const spy = vi.spyOn(store, 'commit').mockImplementation(async (transaction, options) => {
    if (!transaction.operations.some(({ key }) => Buffer.from(key).includes(prefix)))
      return commit(transaction, options)
    throw new DureError('forbidden', 'the role is missing')
  })
  return () => spy.mockRestore()
}

test('a saga that fails is logged and reported, and keeps the stack and the cause; a cancelled one is not reported', () =>
  inVirtualTime(async ({ start }) => {
    const logger = recordingLogger()
    const troubles: Trouble[] = []
    function chargeCard(): never {
      throw new TypeError('fetch failed', { cause: new Error('ECONNRESET') })
    }
    const saga = start({ logger }).dure.saga(
      'trip',
      (steps, fails: boolean) =>
        fails ? steps.step('pay', chargeCard, { attempts: 2, onError() {} }) : steps.receive('go'),
      undoAlways,
    )
    await using _working = await saga.work({ onTrouble: (trouble) => troubles.push(trouble) })
    const [failed, cancelled] = [await saga.start(true, { id: 'a' }), await saga.start(false, { id: 'b' })]
    await cancelled.cancel()
    const original = {
      name: 'TypeError',
      stack: expect.stringContaining('chargeCard'),
      cause: { message: 'ECONNRESET' },
    }
    await expect(failed.result()).rejects.toMatchObject({ code: 'undone', cause: { cause: original } })
    expect(await failed.state()).toMatchObject({
      errorDetails: { cause: original },
      steps: [{ errorDetails: original }],
    })
    expect(logger.events()).toEqual(['step-retrying', 'step-failed', 'handler-error'])
    expect(troubles).toMatchObject([{ kind: 'handler-error', where: 'saga trip/a' }])
  }))

test('any value may be thrown by a function, a step, a compensation or onError', () =>
  inVirtualTime(async ({ start }) => {
    const revoked = Proxy.revocable({}, {})
    revoked.revoke()
    const values = [
      undefined,
      null,
      1n,
      Symbol('x'),
      Object.create(null),
      Object.assign(new Error(), { message: {} }),
      revoked.proxy,
    ]
    const saga = start().dure.saga(
      'trip',
      async (steps, at: number) => {
        const fail = (): never => {
          throw values[at]
        }
        const undo = ({ attempt }: { readonly attempt: number }) => attempt > 1 || fail()
        await steps.step('a', fail, { attempts: 1, onError: fail, undo }).catch(fail)
      },
      undoAlways,
    )
    await using _working = await saga.work()
    const runs = await Promise.all(values.map((_, at) => saga.start(at, { id: `${at}` })))
    for (const run of runs)
      await expect(run.result({ waitMs: 5_000 })).rejects.toMatchObject({ code: 'undone' })
  }))

test('work rejects without the role; a role that is lost later is reported, and the saga continues when it is back', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const { dure } = start()
    const saga = dure.saga('trip', (steps) => steps.step('a', () => 1))
    for (const prefix of ['+saga\0trip', '+queue\0+trip']) {
      const allow = forbid(dure, prefix)
      await expect(saga.work()).rejects.toMatchObject({ code: 'forbidden' })
      allow()
    }
    const troubles: Trouble[] = []
    const working = await saga.work({ onTrouble: (trouble) => troubles.push(trouble) })
    expect((await dure.health()).workers).toMatchObject([{ kind: 'saga', name: 'trip', state: 'running' }])
    const allow = forbid(dure, '\0log\0a\0a')
    const run = await saga.start(undefined, { id: 'a' })
    await eventually(async () => (await dure.health()).isHealthy, false)
    expect(troubles).toMatchObject([{ kind: 'failed', error: 'the role is missing' }])
    allow()
    expect(await run.result()).toBe(1)
    expect((await dure.health()).isHealthy).toBe(true)
    await working[Symbol.asyncDispose]()
    expect((await dure.health()).workers).toEqual([])
  }))

test('malformed rows make their sagas stuck and no other; a repaired one continues', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const saga = dure.saga('trip', (steps) => steps.step('a', () => 1))
    const rows = [
      rowKey('trip', 'run', '0'),
      rowKey('trip', 'in', '1'),
      rowKey('trip', 'log', '2', ''),
      rowKey('trip', 'log', '3', 'a'),
    ]
    const runs = await Promise.all([0, 1, 2, 3, 4].map((id) => saga.start(undefined, { id: `${id}` })))
    for (const [at, key] of rows.entries())
      await put(dure, key, ['{}', '{"keys":[]}', 'null', 'not JSON'][at]!)
    await put(dure, utf8('+queue\0+trip:ended\0job\x0000\0junk'), 'junk')
    await using _working = await saga.work({ concurrency: 1 })
    expect(await runs[4]!.result({ waitMs: 1_000 })).toBe(1)
    await eventually(async () => logger.events().toSorted(), ['failed', 'stuck', 'stuck', 'stuck', 'stuck'])
    expect(await runs[3]!.state()).toMatchObject({
      state: 'stuck',
      error: expect.stringContaining('malformed'),
    })
    await put(dure, rows[3]!, '{"order":0,"beganAt":0}')
    expect(await runs[3]!.retry()).toBe(true)
    expect(await runs[3]!.result()).toBe(1)
  }))

test('a function that hangs, and a parent whose child cannot be compensated, free their concurrency slot', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const child = dure.saga('child', (steps) =>
      steps.step('a', () => 1, { undo: () => Promise.reject(new Error('closed')) }),
    )
    const saga = dure.saga('trip', async (steps, how: string) => {
      if (how === 'hangs') await new Promise(() => {})
      if (how === 'good') return
      await steps.call('child', child, undefined)
      throw new Error('no flight')
    })
    await using _children = await child.work()
    await using _working = await saga.work({ concurrency: 1 })
    for (const [id, how] of ['hangs', 'calls', 'calls', 'calls'].entries())
      await saga.start(how, { id: `${id}` })
    await sleep(8_000)
    await (await saga.start('good', { id: 'good' })).result({ waitMs: 500 })
  }))
