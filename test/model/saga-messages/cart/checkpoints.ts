import type { SagaState } from '../../../../src/blocks/saga/inspect.ts'
import { APPLIED, defineGuarantees } from '../../../support/guarantee.ts'
import type { Entry } from '../deployment.ts'
import { wasRefused } from './guarantees.ts'
import { type History, type Message, standingEffects, type Turn, turnsOf } from './history.ts'
import { accepts, type Code, canReplay, refuses } from './saga-code.ts'

/** A run, and the code that meets it. */
interface Meeting {
  readonly history: History
  readonly state: SagaState
  readonly code: Code
}

/** Whether the code can replay the run. Undefined where that depends on how far the run has got with its last turn. */
function isCompatible({ history, state, code }: Meeting): boolean | undefined {
  const turns = turnsOf(history, state)
  const foreign = turns.filter((turn) => !canReplay(code, turn))
  if (foreign.some(({ message }) => !message.isWaived)) return false
  const endsEarlier =
    code.generationSize < history.program.generationSize && turns.length >= code.generationSize
  return endsEarlier || (code.hasExit && hasCheckedOut(turns)) ? undefined : true
}

const hasCheckedOut = (turns: readonly Turn[]): boolean =>
  turns.some(({ message }) => message.name === 'checkout')

/** The messages of the current run that have yet to be handled. */
export const openMessages = (history: History): Message[] =>
  history.messages.filter(
    (message) =>
      message.life === history.lives.at(-1) &&
      !wasRefused(history, message) &&
      standingEffects(message).length === 0 &&
      (message.droppedAtMs ?? message.isWaived) === undefined,
  )

export const beforeDeploy = defineGuarantees<Meeting & { readonly problem: string | undefined }>(
  'saga-messages',
  {
    *'checkReplay lists a run whose messages the code cannot replay'(meeting) {
      if (isCompatible(meeting) !== false) return
      yield APPLIED
      if (meeting.problem === undefined) yield 'it lists nothing'
    },

    *'checkReplay lists no other run'(meeting) {
      if (!isCompatible(meeting)) return
      yield APPLIED
      if (meeting.problem !== undefined) yield meeting.problem
    },
  },
)

/** These hold when one release has had the time to catch up. */
export const whenSettled = defineGuarantees<Meeting>('saga-messages', {
  *'code that can replay a run handles the messages that it lists'(meeting) {
    const { history, state, code } = meeting
    if (history.lives.at(-1)!.isCancelled || !isCompatible(meeting) || hasCheckedOut(turnsOf(history, state)))
      return
    yield APPLIED
    if (state.state !== 'waiting') yield `the run is ${state.state}: ${state.error}`
    for (const message of openMessages(history))
      if (accepts(code, message)) yield `message ${message.id} is not handled`
  },

  *'a run that the code cannot replay is stuck'(meeting) {
    const { history, state } = meeting
    if (history.lives.at(-1)!.isCancelled || isCompatible(meeting) !== false || state.state === 'done') return
    // Only a new message is certain to have resumed the run.
    if (
      !openMessages(history).some((message) => accepts(meeting.code, message)) ||
      hasCheckedOut(turnsOf(history, state))
    )
      return
    yield APPLIED
    if (state.state !== 'stuck') yield `the run is ${state.state}`
  },

  *'a cancelled run is compensated, whichever names the code lists'({ history, state, code }) {
    if (
      !history.lives.at(-1)!.isCancelled ||
      turnsOf(history, state).some(({ message }) => refuses(code, message))
    )
      return
    yield APPLIED
    if (state.state !== 'undone') yield `the run is ${state.state}: ${state.error}`
  },

  *'no caller waits for a question that was handled or dropped'(meeting) {
    if (!isCompatible(meeting)) return
    for (const message of meeting.history.messages) {
      if (message.droppedAtMs === undefined && standingEffects(message).length === 0) continue
      if (message.answers.length > 0) yield APPLIED
      if (message.answers.some(({ atMs }) => atMs === undefined)) yield `question ${message.id} is pending`
    }
  },
})

export const beforeRetry = defineGuarantees<{
  readonly received: readonly Turn[]
  readonly isRefused: boolean
}>('saga-messages', {
  *'a retry over received messages needs keepMessages'({ received, isRefused }) {
    if (received.length === 0) return
    yield APPLIED
    if (!isRefused) yield `it was accepted over ${received.length} messages`
  },
})

export const afterRetry = defineGuarantees<{
  readonly dropped: readonly Turn[]
  readonly entries: readonly Entry[]
}>('saga-messages', {
  *'a retry names the messages that it cannot keep'({ dropped, entries }) {
    if (dropped.length > 0) yield APPLIED
    const names = dropped.map(({ number }) => `changes ${number}`)
    const count = entries.reduce((sum, entry) => sum + Number(entry.count), 0)
    const named = entries.flatMap(({ steps }) => steps as string[])
    // A message that the loop passes over was reported then.
    const isComplete = dropped.every(({ message }, at) => message.isWaived || named.includes(names[at]!))
    if (!isComplete || count !== named.length || named.some((step) => !names.includes(step)))
      yield `it drops [${names}], and logs ${JSON.stringify(entries)}`
  },
})
