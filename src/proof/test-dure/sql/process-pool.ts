import type { StoreOwner } from '../process-store.ts'
import { markActive } from '../running-code.ts'
import type { VirtualClock } from '../virtual-clock.ts'
import { MemorySocket, type Statement } from './memory-socket.ts'
import { errorReply, type Reply } from './messages.ts'
import { COMMIT, type Connection, type SqlSession } from './sql-session.ts'
import type { SqlPool } from './sql-types.ts'

const BEGIN = /^(begin|start\s+transaction)\b[^;]*[\s;]*$/i
const RESOLUTION_UNKNOWN = '08007'

/** The SQL connections of one test process. No statement or reply passes while the process is stopped. */
export class ProcessPool {
  readonly pool: SqlPool
  /** If set, any further statement fails the test with this message. */
  refusal: string | undefined
  readonly #session: SqlSession
  readonly #clock: VirtualClock
  readonly #owner: StoreOwner
  readonly #connections: Connection[] = []

  constructor(session: SqlSession, clock: VirtualClock, owner: StoreOwner) {
    this.#session = session
    this.#clock = clock
    this.#owner = owner
    this.pool = session.database.pool(() => {
      const connection = { isClosed: false, isPaused: () => owner.stopped !== undefined }
      this.#connections.push(connection)
      const socket = new MemorySocket((statement) => this.#execute(connection, statement))
      return socket.on('close', () => session.disconnect(connection))
    })
  }

  /** Rolls back the open transaction, as a server does when its client dies. */
  disconnect(): void {
    for (const connection of this.#connections) this.#session.disconnect(connection)
  }

  async #execute(connection: Connection, statement: Statement): Promise<Reply> {
    const [session, owner] = [this.#session, this.#owner]
    // A round trip lets other handlers run.
    await new Promise<void>((resolve) => this.#clock.soon(resolve))
    while (owner.stopped !== undefined) await owner.stopped
    if (this.refusal !== undefined) return session.refuse(this.refusal)
    owner.onRequest?.()
    const earlier = connection.transaction?.statements
    const isBegin = earlier === undefined && BEGIN.test(statement.text)
    const mayCommit = earlier === undefined ? !isBegin : COMMIT.test(statement.text)
    const staged = mayCommit && session.isHeldBy(connection) ? session.writes.operations : []
    const interception = mayCommit ? owner.intercept?.(staged, earlier ?? [statement.text]) : undefined
    interception?.before?.()
    // A replacement can overtake a paused transaction only before its first write.
    if (isBegin) owner.onWait?.('begin')
    while (owner.stopped !== undefined) await owner.stopped
    const reply = await session.execute(connection, statement)
    markActive()
    const isLost = interception?.after(reply.hasChanged === true)
    const isRead = reply.tags[0]?.startsWith('SELECT') && !reply.hasChanged
    if (isRead && (earlier === undefined || session.canYield)) owner.onWait?.('read')
    while (owner.stopped !== undefined) await owner.stopped
    return isLost
      ? errorReply(
          RESOLUTION_UNKNOWN,
          'the response was lost, so the transaction may or may not have committed',
        )
      : reply
  }
}
