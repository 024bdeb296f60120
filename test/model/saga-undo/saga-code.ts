import type { Saga } from '../../../src/blocks/saga/saga.ts'
import type { Step, Steps, UndoStep } from '../../../src/blocks/saga/steps.ts'
import { never } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import type { Setup } from './generator.ts'
import type { Account, Run } from './guarantees.ts'

class Refusal extends Error {}

/** The items of each step that has succeeded, by the name of the step. */
export type Result = Record<string, number[]>

export const sagaOptions = ({ undoesAlways }: Setup) => ({
  undoOn: [Refusal],
  ...(undoesAlways && { onError: () => 'undo' as const }),
})

/** Defines the saga of one worker. Its input is the index of a run, whose program it interprets. */
export function defineSaga(
  world: World,
  process: Process,
  setup: Setup,
  runs: readonly Run[],
): Saga<number, Result> {
  /** Books the items that the key does not hold yet, so each call may add to the effects of the earlier ones. */
  async function book(account: Account, step: Step): Promise<number[]> {
    if (process.state === 'gone') return never()
    const { name, booking, held, cutShort } = account
    const items = held.get(step.key) ?? new Set<number>()
    held.set(step.key, items)
    world.log(`${name} starts on ${process.name} with the key ${step.key}`)
    for (let item = 1; item <= booking.items; item++) {
      if (items.has(item)) continue
      if (booking.onAbort === 'throws') step.signal.throwIfAborted()
      if (booking.onAbort === 'returns its items' && step.signal.aborted) {
        cutShort.add(step.key)
        break
      }
      failIfPlanned(account, item)
      await new Promise<void>((resolve) => process.connection.runtime.timer(booking.itemMs, resolve))
      world.log(`${name} books item ${item}`)
      items.add(item)
      if (cutShort.has(step.key)) account.hasUnreturnedItems = true
    }
    account.hasUnreturnedItems = false
    world.log(`${name} returns [${[...items]}]`)
    return [...items]
  }

  function failIfPlanned(account: Account, item: number): void {
    const { items, outage, isSoldOut } = account.booking
    const isDown = item === outage?.item && account.requests++ < outage.count
    if (!isDown && !(isSoldOut && item === items)) return
    world.log(`${account.name} ${isDown ? 'fails' : 'is refused'} at item ${item}`)
    throw isDown ? new Error('the service is down') : new Refusal('sold out')
  }

  function release(account: Account, key: string, result: readonly number[] | undefined): void {
    if (process.state === 'gone') return
    if (++account.undoCalls === account.booking.failingUndo) throw new Error('the service is down')
    world.log(`${account.name} releases ${result ? `[${result}]` : 'all items'} of the key ${key}`)
    const items = account.held.get(key)
    for (const item of result ?? items ?? []) items?.delete(item)
  }

  async function runBranch(
    steps: Steps,
    { accounts }: Run,
    names: readonly string[],
    results: Result,
  ): Promise<void> {
    for (const name of names) {
      const account = accounts.get(name)!
      const { options, undoReads, isOptional } = account.booking
      const undo = ({ key, result }: UndoStep<number[]>): void =>
        release(account, key, undoReads === 'a variable' ? results[name] : result)
      try {
        results[name] = await steps.step(name, (step) => book(account, step), { ...options, undo })
      } catch (error) {
        if (!isOptional) throw error
      }
    }
  }

  return process.dure.saga(
    'booking',
    async (steps, input: number) => {
      const run = runs[input]!
      const results: Result = {}
      for (const [stage, { join, branches }] of run.program.entries()) {
        const started = branches.map((bookings, branch) => {
          const names = bookings.map((_, at) => stepName(stage, branch, at))
          return runBranch(steps, run, names, results)
        })
        if (join === 'allSettled') await Promise.allSettled(started)
        await Promise.all(started)
      }
      return results
    },
    sagaOptions(setup),
  )
}

export const stepName = (stage: number, branch: number, at: number): string => `${stage}.${branch}.${at}`
