import type { CoreEffect, CoreEvent, LogCore } from '../../../../protocols/core.ts'
import type { PaxosMessage } from '../../../../protocols/paxos/message.ts'
import type { PbftMessage } from '../../../../protocols/pbft/message.ts'
import type { Cast } from './node-names.ts'

/** Marks a false message for the narration. The protocols ignore the field. */
export interface MaybeLie {
  readonly isLie?: true
}

type Effects<Message> = readonly CoreEffect<Message & MaybeLie, never>[]

export interface LieContext<Message> extends Cast {
  readonly event: CoreEvent<Message>
  /** A value that differs from `value`: another client's, or else the no-op. */
  otherThan(value: string): string
  sign(message: Message): Message
}

/** Rewrites the effects of a Byzantine node that follows an honest leader. */
export type FollowerLie<Message> = (
  effects: Effects<Message>,
  context: LieContext<Message>,
) => Effects<Message>

/** Paxos believes any node that announces a decision, so a follower announces a false one. */
export const announceOtherValue: FollowerLie<PaxosMessage> = (
  effects,
  { event, nodes, liars, otherThan },
) => {
  if (event.type !== 'received' || event.message.type !== 'accept' || liars.includes(event.from))
    return effects
  const { place, value } = event.message
  const message = { type: 'decided', place, value: otherThan(value), isLie: true } as const
  const followers = nodes.filter((node) => node !== event.from && !liars.includes(node))
  return [...effects, ...followers.map((to) => ({ type: 'send', to, message }) as const)]
}

/** A PBFT backup can forge only its own votes. It signs another value for the honest nodes with odd numbers. */
export const voteForOtherValue: FollowerLie<PbftMessage> = (effects, { nodes, liars, otherThan, sign }) =>
  effects.map((effect) => {
    if (effect.type !== 'send' || effect.to % 2 === 0 || liars.includes(effect.to)) return effect
    const { message } = effect
    if (message.type !== 'prepare' && message.type !== 'commit') return effect
    if (liars.includes(nodes[message.view % nodes.length]!)) return effect
    return { ...effect, message: { ...sign({ ...message, value: otherThan(message.value) }), isLie: true } }
  })

/** Adds a follower's lies to an `EquivocatingNode`, whose two instances differ only while a Byzantine node leads. */
export class LyingFollower<Message> implements LogCore<Message, never> {
  readonly #core: LogCore<Message, never>
  readonly #lie: FollowerLie<Message>
  readonly #context: Omit<LieContext<Message>, 'event'>

  constructor(
    core: LogCore<Message, never>,
    lie: FollowerLie<Message>,
    context: Omit<LieContext<Message>, 'event'>,
  ) {
    this.#core = core
    this.#lie = lie
    this.#context = context
  }

  propose(value: string): readonly CoreEffect<Message, never>[] {
    return this.#core.propose(value)
  }

  step(event: CoreEvent<Message>): readonly CoreEffect<Message, never>[] {
    return this.#lie(this.#core.step(event) as Effects<Message>, { ...this.#context, event })
  }
}
