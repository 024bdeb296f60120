import { detached } from '../../../foundation/detached.ts'
import { DureError } from '../../../foundation/errors.ts'
import { checkResourceName } from '../../../foundation/resource-name.ts'
import { checkTopicName } from '../../../ports/event-log/limits.ts'
import { CircuitBreaker } from '../../core/circuit-breaker.ts'
import { FailurePolicy } from '../../core/failure-policy.ts'
import { GroupRows } from '../group/storage/group-rows.ts'
import type { TopicContext } from '../topic-context.ts'
import type { ReceivedEvent } from './forwarded-polls.ts'
import { Receipts } from './receipts.ts'
import { type MemberOptions, type Poll, RemoteMember } from './remote-member.ts'

/**
 * The maximum number of group members that one process runs for remote consumers. It is limited because each buffers
 * events and holds watches.
 */
const MEMBERS_MAX = 256
const BREAKERS_MAX = 16 * MEMBERS_MAX

/** Serves consumers that are not Dure processes, such as the clients of the HTTP API. */
export class RemoteConsumers {
  readonly #context: TopicContext
  readonly #members = new Map<string, RemoteMember>()
  /** Kept after a member has left, because an outage outlasts a pause between polls. Least recently used first. */
  readonly #breakers = new Map<string, CircuitBreaker>()

  constructor(context: TopicContext) {
    this.#context = context
  }

  /** Serves a long poll for events. Polls with the same consumer group and retry options share one group member. */
  async receive(
    topic: string,
    group: string,
    options: MemberOptions,
    poll: Poll,
  ): Promise<readonly ReceivedEvent[]> {
    const rows = rowsOf(topic, group)
    const { retryForMs, attempts, crashes, backoffMs, outageMs, ifExpired } = options
    const id = [topic, group, retryForMs, attempts, crashes, backoffMs, outageMs, ifExpired].join()
    let member = this.#members.get(id)
    if (member === undefined) {
      if (this.#members.size >= MEMBERS_MAX) {
        const message = `cannot poll the ${rows.where}: this server already serves ${MEMBERS_MAX} consumer groups. Retry later, or use another server`
        throw new DureError('overloaded', message, { retryable: true })
      }
      const breaker = this.#breakerOf(
        id,
        new FailurePolicy(this.#context, { kind: 'event', where: rows.where }, options),
      )
      member = detached(
        () => new RemoteMember(this.#context, rows, options, breaker, () => this.#members.delete(id)),
      )
      this.#members.set(id, member)
    }
    return member.receive(poll)
  }

  #breakerOf(id: string, policy: FailurePolicy<never>): CircuitBreaker {
    const breaker = this.#breakers.get(id) ?? new CircuitBreaker(this.#context.runtime.clock, policy)
    this.#breakers.delete(id)
    this.#breakers.set(id, breaker)
    if (this.#breakers.size > BREAKERS_MAX) this.#breakers.delete(this.#breakers.keys().next().value!)
    return breaker
  }

  receipts(topic: string, group: string): Receipts {
    return new Receipts(this.#context.store, rowsOf(topic, group))
  }
}

function rowsOf(topic: string, group: string): GroupRows {
  checkTopicName(topic)
  checkResourceName('group', group)
  return new GroupRows(topic, group)
}
