import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import type { Attempt } from '../harness/handler.ts'
import {
  attemptsOf,
  controlsIn,
  DEADLINE_MS,
  type History,
  type Item,
  isDisturbed,
  limitsIn,
  type Period,
  peersOf,
  startsOf,
  type Task,
} from './history.ts'

const EFFECT_WITHIN_MS = 1_000
/** The jobs of 100 ms may start together. */
const BURST_MS = 101

export const guarantees = defineGuarantees<History>('key-controls', {
  *'nothing of a paused key starts'(history) {
    for (const { task, attempt, decided } of startsOf(history)) {
      const { key } = task.item.add
      if (key === undefined) continue
      if (controlsIn(history, key, { from: task.added, to: attempt.start }).some(isPaused)) yield APPLIED
      if (controlsIn(history, key, decided).every(isPaused)) yield `${task.name} started`
    }
  },

  *'nothing of a paused queue or saga starts'(history) {
    for (const { task, attempt, decided } of startsOf(history)) {
      if (controlsIn(history, undefined, { from: task.added, to: attempt.start }).some(isPaused))
        yield APPLIED
      if (controlsIn(history, undefined, decided).every(isPaused)) yield `${task.name} started`
    }
  },

  *'nothing starts while its key is at its current concurrency'(history) {
    for (const { task, attempt, decided } of startsOf(history)) {
      const { key } = task.item.add
      if (key === undefined) continue
      const limit = Math.max(...limitsIn(history, key, 'concurrency', decided))
      const running = peersOf(history, task.item)
        .flatMap(attemptsOf)
        .filter(
          ({ start, end, abortMs }) =>
            start <= attempt.start && attempt.start < end && abortMs > attempt.startMs,
        )
      if (running.length === limit && limit !== history.setup.perKey.concurrency) yield APPLIED
      if (running.length > limit) yield `${names(running)} ran together, with a limit of ${limit}`
    }
  },

  *'with a current concurrency of 1, jobs start in the order of their adds'(history) {
    if (history.setup.subject === 'saga') return
    for (const { task, attempt, claimed } of startsOf(history)) {
      const { item } = task
      const { key } = item.add
      if (key === undefined || isDelayed(item) || attempt !== task.attempts[0]) continue
      const isOrdered = (period: Period): boolean =>
        limitsIn(history, key, 'concurrency', period).every((limit) => limit === 1)
      if (!isOrdered(claimed)) continue
      const peers = peersOf(history, item)
      for (const earlier of peers.slice(0, peers.indexOf(item)).filter((each) => !isDelayed(each))) {
        const { added, dueMs, attempts, name } = earlier.tasks[0]!
        const waited = { from: added, to: attempt.start }
        // A job that was claimed under a higher limit does not hold up its key while it waits for a retry.
        const keepsPlace = isOrdered(waited)
        if (!keepsPlace && isDisturbed(history, dueMs, attempt.startMs)) continue
        const first = keepsPlace ? attempts : attempts.slice(0, 1)
        if (controlsIn(history, key, waited).length > 1 && first.some(({ start }) => start > task.added))
          yield APPLIED
        if (first.some(({ start }) => start > attempt.start)) yield `${task.name} overtook ${name}`
      }
    }
  },

  *'a run receives its messages once, and in order'({ items }) {
    for (const { name, received } of items) {
      const numbers = received.filter((number) => number !== undefined)
      if (numbers.length > 1) yield APPLIED
      if (numbers.some((number, at) => number !== at)) yield `${name} received ${numbers}`
    }
  },
})

/** These need exact times. */
export const timedGuarantees = defineGuarantees<History>('key-controls', {
  *'a key starts no faster than its current rate'(history) {
    const { setup, world } = history
    const slackMs = BURST_MS + (setup.batch?.waitMs ?? 0) + world.skewMs
    const all = startsOf(history)
    for (const [at, { task, attempt, decided }] of all.entries()) {
      const { key } = task.item.add
      if (key === undefined) continue
      const peers = peersOf(history, task.item)
      const later = all.slice(at + 1).filter((each) => peers.includes(each.task.item))
      for (const [between, { attempt: last }] of later.entries()) {
        const rates = limitsIn(history, key, 'perSecond', { ...decided, to: last.start })
        const rate = Math.max(...rates)
        // Raising a rate that was below 1 lets the next job start at once.
        if (rate === Infinity || rates.some((each, at) => each < 1 && each < (rates[at + 1] ?? 0))) break
        if (between + 1 > (slackMs * rate) / 1_000 && rate !== setup.perKey.perSecond) yield APPLIED
        if (between + 1 > ((last.startMs - attempt.startMs + slackMs) * rate) / 1_000)
          yield `${between + 2} started from ${attempt.name} to ${last.name}, at a rate of ${rate}`
      }
    }
  },

  *'work that a change allows starts within a second'(history) {
    for (const task of history.items.flatMap(({ tasks }) => tasks))
      for (const { key, resolvedMs } of history.calls)
        if (key === undefined || key === task.item.add.key) yield* checkStart(history, task, resolvedMs)
  },

  *'a paused key delays no other'(history) {
    for (const task of history.items.flatMap(({ tasks }) => tasks)) {
      const others = history.items.filter(({ add }) => add.key !== task.item.add.key)
      const period = { fromMs: task.dueMs, toMs: task.dueMs }
      if (others.some(({ add }) => controlsIn(history, add.key, period).every(isPaused)))
        yield* checkStart(history, task, task.dueMs)
    }
  },

  *'a pause does not change whether a message meets its deadline'(history) {
    for (const { name, add, tasks, sentMs, received } of history.items) {
      const [sent = Infinity] = sentMs
      const first = tasks[0]!.attempts.at(-1)!
      if (received.length === 0 || isDisturbed(history, first.startMs, first.endMs + DEADLINE_MS)) continue
      const lateMs = sent - first.endMs - DEADLINE_MS
      if (Math.abs(lateMs) <= history.world.skewMs) continue
      const period = { fromMs: first.endMs + DEADLINE_MS, toMs: first.endMs + DEADLINE_MS }
      const wasPaused = [add.key, undefined].some((key) => controlsIn(history, key, period).every(isPaused))
      if (!wasPaused) continue
      if (sent < Infinity) yield APPLIED
      if (lateMs > 0 !== (received[0] === undefined))
        yield `${name} received ${received[0]}, which was sent ${lateMs} ms after its deadline`
    }
  },
})

/** Checks that a task which waits at `fromMs` starts in time, unless something may hold it back. */
function* checkStart(history: History, task: Task, fromMs: number) {
  const { setup, world } = history
  const { startMs } = task.attempts[0]!
  if (task.dueMs > fromMs || startMs < fromMs) return
  const toMs = fromMs + EFFECT_WITHIN_MS + BURST_MS + (setup.batch?.waitMs ?? 0) + world.skewMs
  if (mayBeHeldBack(history, task, fromMs, Math.min(toMs, startMs), toMs)) return
  yield APPLIED
  if (startMs > toMs) yield `${task.name} could have started at ${world.timeOf(fromMs)}`
}

function mayBeHeldBack(
  history: History,
  task: Task,
  fromMs: number,
  toMs: number,
  upUntilMs: number,
): boolean {
  const { setup, world, items, uptimes } = history
  const { item } = task
  const { key } = item.add
  // Of the changes at `fromMs`, only the last one counts.
  const period = { fromMs: fromMs + 1, toMs }
  if ([key, undefined].some((each) => controlsIn(history, each, period).some(isPaused))) return true
  if (isDisturbed(history, fromMs, toMs)) return true
  const isUp = [...uptimes].some(
    ([{ release }, up]) =>
      up.fromMs <= fromMs && up.toMs >= upUntilMs && (item.version === 1 || release === 'changed'),
  )
  if (!isUp) return true
  const others = (among: readonly Item[]): Task[] =>
    among.flatMap(({ tasks }) => tasks).filter((other) => other !== task)
  const attempts = others(items).flatMap((other) => other.attempts)
  const overlaps = (startMs: number, endMs: number): boolean => startMs <= toMs && endMs >= fromMs
  const running = attempts.filter(({ startMs, endMs }) => overlaps(startMs, endMs))
  if (running.length >= setup.concurrency) return true
  // The jobs of a batch run until its handler has returned.
  if (setup.batch && running.length > 0) return true
  const usesWindow = (all: readonly Attempt[], windowMs: number): boolean =>
    all.some(({ startMs }) => overlaps(startMs, startMs + windowMs + world.skewMs))
  if (setup.quota && usesWindow(attempts, setup.quota.perMs)) return true
  if (key === undefined) return false
  const peers = others(peersOf(history, item))
  const rate = Math.min(...limitsIn(history, key, 'perSecond', period))
  // A run also uses the rate when it resumes without a step.
  if (
    rate < Infinity &&
    (setup.subject === 'saga' ||
      usesWindow(
        peers.flatMap((peer) => peer.attempts),
        1_000 / rate,
      ))
  )
    return true
  const begun = peers.filter((peer) => overlaps(peer.attempts[0]!.startMs, peer.attempts.at(-1)!.endMs))
  return begun.length >= Math.min(...limitsIn(history, key, 'concurrency', period))
}

const isPaused = (control: { readonly isPaused: boolean }): boolean => control.isPaused
const isDelayed = ({ add }: Item): boolean => add.waits.delayMs !== undefined
const names = (attempts: readonly Attempt[]): string => attempts.map(({ name }) => name).join(', ')
