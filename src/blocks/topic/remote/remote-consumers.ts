import { detached } from '../../../foundation/detached.ts'
import { DureError } from '../../../foundation/errors.ts'
import { checkResourceName } from '../../../foundation/resource-name.ts'
import { checkTopicName } from '../../../ports/event-log/limits.ts'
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

/** Serves consumers that are not Dure processes, such as the clients of the HTTP API. */
export class RemoteConsumers {
  readonly #context: TopicContext
  readonly #members = new Map<string, RemoteMember>()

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
    const { retryForMs, attempts, crashes, backoffMs, ifExpired } = options
    const id = [topic, group, retryForMs, attempts, crashes, backoffMs, ifExpired].join()
    let member = this.#members.get(id)
    if (member === undefined) {
      if (this.#members.size >= MEMBERS_MAX) {
        const message = `cannot poll the ${rows.where}: this server already serves ${MEMBERS_MAX} consumer groups. Retry later, or use another server`
        throw new DureError('overloaded', message, { retryable: true })
      }
      member = detached(() => new RemoteMember(this.#context, rows, options, () => this.#members.delete(id)))
      this.#members.set(id, member)
    }
    return member.receive(poll)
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
