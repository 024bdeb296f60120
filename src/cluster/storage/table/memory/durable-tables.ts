import type { GroupId } from '../../../../foundation/ids.ts'
import type { TablePosition } from '../table.ts'
import type { SortedRows } from './sorted-rows.ts'

export interface DurableTable {
  readonly position: TablePosition
  /** The table's rows as of its last flush. They are never modified: a flush replaces the whole object. */
  readonly rows: SortedRows
}

/**
 * The durable state of a simulated machine's tables, which survives a process crash. Each restarted process on the
 * machine gets the same object.
 */
export class DurableTables {
  readonly #tables = new Map<GroupId, DurableTable>()

  get(group: GroupId): DurableTable | undefined {
    return this.#tables.get(group)
  }

  get all(): readonly DurableTable[] {
    return [...this.#tables.values()]
  }

  set(group: GroupId, table: DurableTable): void {
    this.#tables.set(group, table)
  }

  /** Erases everything, as if the machine were replaced. */
  wipe(): void {
    this.#tables.clear()
  }
}
