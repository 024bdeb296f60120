import { unreachable } from '../../../foundation/assert.ts'
import type { NodeId } from '../../../foundation/ids.ts'
import type { CoreEffect, CoreEvent, LogCore } from '../../../protocols/core.ts'

type Face = 0 | 1

export interface EquivocatingNodeOptions {
  /**
   * The ids of all Byzantine nodes. Each runs two conflicting instances of the protocol, numbered 0 and 1. They
   * collude, so that a given honest node hears from the same instance number on all of them.
   */
  readonly liars: readonly NodeId[]
  /** Chooses which of the Byzantine node's two protocol instances sends messages to the given honest node. */
  readonly faceFor: (node: NodeId) => Face
}

/**
 * An extra field in messages between Byzantine nodes. Each Byzantine node runs two conflicting instances of the
 * protocol, and `story` says which instance the message is for. Messages to honest nodes omit the field.
 */
interface Told {
  readonly story?: Face
}

/**
 * A Byzantine node that equivocates. It runs two correct instances of the protocol (its faces) with the same id and
 * signature. Both instances receive every message, but each sends to only half of the nodes, and the two get client
 * requests in different orders. So the node proposes two values for one log position and votes for both, while each
 * message on its own looks honest.
 */
export class EquivocatingNode<Message, Saved> implements LogCore<unknown, never> {
  readonly #faces: readonly [LogCore<Message, Saved>, LogCore<Message, Saved>]
  readonly #options: EquivocatingNodeOptions
  readonly #others: ReadonlySet<NodeId>
  /**
   * A proposed value that the second protocol instance has not received yet. It is delivered after the next proposed
   * value, so that the second instance sees each pair of values in reverse order.
   */
  #heldBack: string | undefined

  constructor(make: () => LogCore<Message, Saved>, options: EquivocatingNodeOptions) {
    this.#faces = [make(), make()]
    this.#options = options
    this.#others = new Set(options.liars)
  }

  propose(value: string): readonly CoreEffect<unknown, never>[] {
    const first = this.#tell(0, this.#faces[0].propose(value))
    const before = this.#heldBack
    if (before === undefined || before === value) {
      this.#heldBack = value
      return first
    }
    this.#heldBack = undefined
    return [...first, ...[value, before].flatMap((late) => this.#tell(1, this.#faces[1].propose(late)))]
  }

  step(event: CoreEvent<unknown>): readonly CoreEffect<unknown, never>[] {
    switch (event.type) {
      case 'started':
        return this.#both((face) => face.step(event))
      case 'received': {
        const message = event.message as Message & Told
        const heard = { ...event, message }
        if (message.story === undefined) return this.#both((face) => face.step(heard))
        return this.#tell(message.story, this.#faces[message.story].step(heard))
      }
      case 'timeout': {
        const story = Number(event.timer[0]) as Face
        return this.#tell(story, this.#faces[story].step({ type: 'timeout', timer: event.timer.slice(2) }))
      }
    }
  }

  #both(
    step: (face: LogCore<Message, Saved>) => readonly CoreEffect<Message, Saved>[],
  ): CoreEffect<unknown, never>[] {
    return ([0, 1] as const).flatMap((story) => this.#tell(story, step(this.#faces[story])))
  }

  #tell(story: Face, effects: readonly CoreEffect<Message, Saved>[]): CoreEffect<unknown, never>[] {
    return effects.flatMap((effect): CoreEffect<unknown, never>[] => {
      switch (effect.type) {
        case 'send':
          if (this.#others.has(effect.to)) return [{ ...effect, message: { ...effect.message, story } }]
          return this.#options.faceFor(effect.to) === story ? [effect] : []
        case 'timer':
          return [{ ...effect, timer: `${story} ${effect.timer}` }]
        // Ignore these effects: a Byzantine node is never restarted, so it needs no saved state, and its decisions are
        // not checked.
        case 'save':
        case 'decided':
          return []
        default:
          return unreachable(effect)
      }
    })
  }
}
