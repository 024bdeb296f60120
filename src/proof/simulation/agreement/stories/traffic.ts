import { assert } from '../../../../foundation/assert.ts'
import type { NodeId } from '../../../../foundation/ids.ts'

/** Every message has this delay, so that messages sent together arrive together. */
export const MESSAGE_MS = 10

export type Route = readonly [from: NodeId, to: NodeId]
export type LossCause = 'receiver-down' | 'sender-down' | 'partition' | 'dropped'

export interface Envelope {
  /** The number of messages that were sent before this one. */
  readonly id: number
  readonly route: Route
  readonly message: object
  readonly dueUs: number
  /** Set as soon as it is certain that the message will not arrive. */
  loss?: { readonly cause: LossCause; readonly atUs: number }
}

/** Every message of a run, and whether it arrived. The simulated network loses messages without reporting it. */
export class Traffic {
  readonly #all: Envelope[] = []
  readonly #inFlight = new Set<Envelope>()
  readonly #down = new Set<NodeId>()
  /** The messages whose receiver has crashed since they were sent. A restart does not save them. */
  readonly #orphaned = new Set<Envelope>()
  /** One side of the network partition; empty if there is none. */
  apart: readonly NodeId[] = []

  get all(): readonly Envelope[] {
    return this.#all
  }

  isRunning(node: NodeId): boolean {
    return !this.#down.has(node)
  }

  crashed(node: NodeId): void {
    this.#down.add(node)
    for (const envelope of this.#inFlight) if (envelope.route[1] === node) this.#orphaned.add(envelope)
  }

  restarted(node: NodeId): void {
    this.#down.delete(node)
  }

  sent(route: Route, message: object, atUs: number): Envelope {
    const envelope: Envelope = { id: this.#all.length, route, message, dueUs: atUs + MESSAGE_MS * 1_000 }
    this.#all.push(envelope)
    if (this.#down.has(route[1])) envelope.loss = { cause: 'receiver-down', atUs }
    else if (this.#isCut(route)) envelope.loss = { cause: 'partition', atUs }
    else this.#inFlight.add(envelope)
    return envelope
  }

  /** Returns the message, or undefined if it is not in flight. */
  drop(id: number, atUs: number): Envelope | undefined {
    const envelope = this.#all[id]
    if (envelope === undefined || !this.#inFlight.has(envelope) || envelope.loss !== undefined)
      return undefined
    envelope.loss = { cause: 'dropped', atUs }
    return envelope
  }

  /** Returns false if the message was dropped, and so must not reach its receiver. */
  arrived([from, to]: Route, message: object, atUs: number): boolean {
    const json = JSON.stringify(message)
    const envelope = [...this.#inFlight].find(
      ({ route, dueUs, message: sent }) =>
        route[0] === from && route[1] === to && dueUs === atUs && JSON.stringify(sent) === json,
    )
    assert(envelope !== undefined, 'a message that arrives is in flight')
    this.#inFlight.delete(envelope)
    return envelope.loss === undefined
  }

  /** Marks the messages that were due by `untilUs` as lost, and returns them, except those that were dropped. */
  takeOverdue(untilUs: number): Envelope[] {
    const overdue = [...this.#inFlight].filter(({ dueUs }) => dueUs <= untilUs)
    for (const envelope of overdue) this.#inFlight.delete(envelope)
    const lost = overdue.filter(({ loss }) => loss === undefined)
    for (const envelope of lost) envelope.loss = { cause: this.#causeOfLoss(envelope), atUs: envelope.dueUs }
    return lost
  }

  #causeOfLoss(envelope: Envelope): LossCause {
    if (this.#orphaned.has(envelope)) return 'receiver-down'
    return this.#isCut(envelope.route) ? 'partition' : 'sender-down'
  }

  #isCut([from, to]: Route): boolean {
    return this.apart.includes(from) !== this.apart.includes(to)
  }
}
