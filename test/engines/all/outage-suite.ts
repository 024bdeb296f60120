import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import type { Dure } from '../../../src/app/dure.ts'
import type { Claim } from '../../../src/blocks/core/claim/claim.ts'
import { sessionKey } from '../../../src/blocks/core/claim/session-rows.ts'
import { whenAborted } from '../../../src/blocks/core/when-aborted.ts'
import { text } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { eventually, waitMs } from '../../support/waiting.ts'

export const livenessTimeoutMs = 4_000

type Handle = (claim: Claim) => Promise<string>

/** Starts workers that call `handle` for the queue and the saga of this name. */
export async function workOn(
  dure: Dure,
  name: string,
  handle: Handle,
  options: { ifDisconnected?: 'continue' } = {},
) {
  const queue = dure.queue<number, string>(name)
  const saga = dure.saga(name, (steps) => steps.step('work', handle, { timeoutMs: 2 * waitMs }))
  await Promise.all([queue.work(handle, options), saga.work(options)])
  return { add: (id: string) => Promise.all([queue.add(0), saga.start(0, { id })]) }
}

export const resultsOf = (work: readonly { result(options: { waitMs: number }): Promise<unknown> }[]) =>
  Promise.all(work.map((each) => each.result({ waitMs })))

interface Outage {
  /** A client with the `livenessTimeoutMs` above. */
  readonly dure: Dure
  /** A client that may list the sessions, if `dure` may not. */
  readonly admin?: Dure
  /** Opens the clients whose workers start after the outage, and must leave the kept work alone. */
  readonly rivals: readonly (() => Promise<Dure>)[]
  /** Stops the store, and starts it again once `until` has resolved. */
  restart(until: Promise<unknown>): Promise<void>
}

/** A job and a step with `'continue'` outlast a restart of the store. Those that return quietly on abort run again. */
export async function expectOutageRules({ dure, admin = dure, rivals, restart }: Outage): Promise<void> {
  const [aborted, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const calls = { kept: 0, quiet: 0, rival: 0 }
  const keep: Handle = async ({ signal }) => {
    calls.kept++
    await mayEnd.promise
    return signal.aborted ? 'aborted' : 'kept'
  }
  const returnQuietly: Handle = async ({ signal }) => {
    if (++calls.quiet > 2) return 'whole'
    await new Promise<void>((resolve) => whenAborted(signal, () => resolve()))
    aborted.resolve()
    return 'partial'
  }
  const kept = await (await workOn(dure, 'kept', keep, { ifDisconnected: 'continue' })).add('a')
  const quiet = await (await workOn(dure, 'quiet', returnQuietly)).add('a')
  await eventually(() => calls).toMatchObject({ kept: 2, quiet: 2 })

  // The client gives up its lease a little before the store does.
  await restart(aborted.promise.then(() => sleep(livenessTimeoutMs / 2)))
  // A worker that has not seen the outage may take the work until the ended session has its row again.
  await eventually(async () =>
    (await Array.fromAsync(admin.store.range(prefixRange(sessionKey(''))))).some(
      ({ value }) => text(value) === 'null',
    ),
  ).toEqual(true)
  await using stack = new AsyncDisposableStack()
  for (const open of rivals)
    await workOn(stack.use(await open()), 'kept', async () => `rival ${++calls.rival}`)
  // Without renewals, that row would expire in this time.
  const [results] = await Promise.all([resultsOf(quiet), sleep(2 * livenessTimeoutMs)])
  mayEnd.resolve()

  expect([...results, ...(await resultsOf(kept))]).toEqual(['whole', 'whole', 'kept', 'kept'])
  expect(calls).toEqual({ kept: 2, quiet: 4, rival: 0 })
}
