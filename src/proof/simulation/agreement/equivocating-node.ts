import { unreachable } from '../../../foundation/assert.ts'
import type { NodeId } from '../../../foundation/ids.ts'
import type { CoreEffect, CoreEvent, LogCore } from '../../../protocols/core.ts'

type Face = 0 | 1

export interface EquivocatingNodeOptions {
  /** They know each other, and tell the same stories. */
  readonly liars: readonly NodeId[]
  /** Which story an honest node is told. */
  readonly faceFor: (node: NodeId) => Face
}

/** Between liars a message says in which story it belongs. Honest nodes see what any node would send. */
interface Told {
  readonly story?: Face
}

/**
 * A liar made of two honest cores with the same name and the same signature. Each hears everything and talks to half of the
 * nodes, and they get what clients ask for in different orders. So it proposes two values for a place, votes for both, and
 * never says anything that an honest node could not have said.
 */
export class EquivocatingNode<Message, Saved> implements LogCore<unknown, never> {
  readonly #faces: readonly [LogCore<Message, Saved>, LogCore<Message, Saved>]
  readonly #options: EquivocatingNodeOptions
  readonly #others: ReadonlySet<NodeId>
  /** The second face gets every two values the other way round. */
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
        // It is never restarted, and nothing depends on what it says to have decided.
        case 'save':
        case 'decided':
          return []
        default:
          return unreachable(effect)
      }
    })
  }
}
