import { APPLIED, defineGuarantees } from '../../../support/guarantee.ts'
import {
  type History,
  type Message,
  type Payload,
  rejectedAtMs,
  SKIPPED,
  standingEffects,
  turnsOf,
} from './history.ts'
import { accepts, codeOf, hasUndo, type Input, refuses } from './saga-code.ts'

/** These hold after every operation. */
export const invariants = defineGuarantees<History>('saga-messages', {
  *'a loop yields only the names that it lists'({ program, yielded }) {
    for (const name of yielded.narrow) {
      yield APPLIED
      if (!codeOf(program, 'narrow').names.includes(name)) yield `the narrow release got ${name}`
    }
  },

  *'a rejected question never runs'({ messages }) {
    for (const message of messages) {
      const atMs = rejectedAtMs(message)
      if (atMs === undefined) continue
      yield APPLIED
      // An operator may drop a question whose step has run.
      const sinceMs = message.droppedAtMs !== undefined || message.isWaived ? atMs : 0
      if (standingEffects(message).some((effect) => effect.atMs >= sinceMs))
        yield `question ${message.id} has run`
    }
  },

  *'a message runs once, however often it is repeated'({ messages }) {
    for (const message of messages) {
      if (message.answers.length > 1) yield APPLIED
      if (standingEffects(message).length > 1)
        yield `message ${message.id} has ${JSON.stringify(message.effects)}`
    }
  },
})

/** These hold once the run has ended. */
export const guarantees = defineGuarantees<History>('saga-messages', {
  *'an accepted message is handled or reported'(history) {
    for (const message of history.messages) {
      yield APPLIED
      const fates = fatesOf(history, message)
      if (fates.length > 1 || (fates.length === 0 && !wasCutShort(history, message)))
        yield `message ${message.id} is ${fates.join(' and ') || 'lost'}`
    }
  },

  *'the result has each handled message once, or the run has warned'({ messages, deployment }) {
    for (const message of messages) {
      const { state, result } = message.life.final!
      if (state !== 'done') continue
      yield APPLIED
      const count = (result as number[]).filter((id) => id === message.id).length
      // The client, which logs for `retry({ from })`, does not count.
      const hasWarned = deployment.logged('message-dropped').some(({ process }) => process !== 1)
      if (count === 0 && message.isWaived && hasWarned) continue
      if (count !== standingEffects(message).length)
        yield `message ${message.id} is ${count} times in [${result}]`
    }
  },

  *'the messages that both releases accept are handled in order'({ program, messages, lives }) {
    for (const { final } of lives) {
      const all = (final!.result as number[] | undefined) ?? (final!.input as Input).ids
      // An operator's message takes the place of the next one in the inbox.
      const sent = all.filter((id) => messages[id]!.via !== 'skip')
      const ids = sent.filter((id) => accepts(codeOf(program, 'narrow'), messages[id]!))
      if (ids.length > 1) yield APPLIED
      if (ids.some((id, at) => at > 0 && id <= ids[at - 1]!)) yield `the order is ${ids}`
    }
  },

  *'an unreceived message keeps its name and its send time'({ messages, lives }) {
    for (const { name, data, sentAtMs } of lives.flatMap(({ final }) => final!.unreceived ?? [])) {
      yield APPLIED
      const sent = messages[(data as Payload).id]!
      if (name !== sent.name || sentAtMs !== sent.sentAtMs)
        yield `message ${sent.id} is ${name} of ${sentAtMs}, and was sent at ${sent.sentAtMs}`
    }
  },

  *'every question gets its own reply, or a true error'(history) {
    for (const message of history.messages)
      for (const answer of message.answers) {
        yield APPLIED
        if (!isTrue(history, message, answer)) yield `question ${message.id} got ${JSON.stringify(answer)}`
      }
  },

  *'exactly the cancelled and the repeated steps are compensated'({ program, messages }) {
    for (const { id, name, effects, life } of messages)
      for (const { receipt, generation, isRewound = false, isUndone = false } of effects) {
        if (!hasUndo(program, name) || receipt === SKIPPED) continue
        const isCancelled =
          life.final!.state === 'undone' && generation === (life.final!.input as Input).generation
        yield APPLIED
        if (isUndone !== (isRewound || isCancelled))
          yield `${receipt} of message ${id} is ${isUndone ? '' : 'not '}compensated`
      }
  },

  *'a run returns in place of its wait only after acceptChanges'({ lives }) {
    for (const { final, isShipped, hasAcceptedChanges } of lives) {
      if (final!.state !== 'done' || !final!.steps.some(({ name }) => name === 'time to withdraw')) continue
      yield APPLIED
      if (!isShipped && !hasAcceptedChanges) yield 'the run is done, and has not shipped'
    }
  },
})

function fatesOf(history: History, message: Message): string[] {
  const { id, life, droppedAtMs } = message
  const unreceived = life.final!.unreceived?.filter(({ data }) => (data as Payload).id === id) ?? []
  const fates = [...standingEffects(message).map(() => 'handled'), ...unreceived.map(() => 'unreceived')]
  if (droppedAtMs !== undefined) return [...fates, 'dropped']
  return fates.length === 0 && wasRefused(history, message) ? ['rejected'] : fates
}

/** A question that a retry has put back may have had its reply. No caller waits then, so only the log can report its refusal. */
export function wasRefused({ program, deployment }: History, message: Message): boolean {
  const { answers, keptAtMs = Infinity } = message
  if (!refuses(codeOf(program, 'narrow'), message)) return false
  if (answers.some(({ code }) => code === 'invalid')) return true
  return (
    answers.some(({ reply }) => reply) &&
    deployment.logged('message-refused').some(({ atMs }) => atMs >= keptAtMs)
  )
}

/** Whether the loop had taken the message, and an operator has kept its step from succeeding. */
function wasCutShort(history: History, message: Message): boolean {
  const { isCancelled = false, final } = message.life
  if (message.isWaived && history.deployment.logged('message-dropped').length > 0) return true
  return isCancelled && turnsOf(history, final!).some((turn) => turn.message === message)
}

function isTrue(history: History, message: Message, { reply, code }: Message['answers'][number]): boolean {
  const { id, effects, via, life, droppedAtMs, isWaived = false } = message
  if (reply !== undefined) return reply.id === id && effects.some(({ receipt }) => receipt === reply.receipt)
  if (code === 'not-acquired') return via === 'impatient keyed ask'
  if (code === 'undone') return life.final!.state === 'undone'
  if (code === 'ended')
    return (
      life.final!.state === 'done' &&
      (droppedAtMs !== undefined || isWaived || standingEffects(message).length === 0)
    )
  if (code !== 'invalid') return false
  if (droppedAtMs !== undefined || isWaived) return true
  if (standingEffects(message).length > 0) return false
  return rejectedAtMs(message) === undefined || refuses(codeOf(history.program, 'narrow'), message)
}
