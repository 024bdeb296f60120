import type { GroupId } from '../../../foundation/ids.ts'
import type { Group } from '../group/group.ts'
import type { IterationScheduler } from './iteration-scheduler.ts'

/** The groups that live on a node. In a turn it works for those that have something to do, and the others cost nothing. */
export class HostedGroups {
  readonly #scheduler: IterationScheduler
  readonly #groups = new Map<GroupId, Group>()
  #due = new Set<GroupId>()
  #all: readonly Group[] = []

  constructor(scheduler: IterationScheduler) {
    this.#scheduler = scheduler
  }

  get all(): readonly Group[] {
    return this.#all
  }

  get(id: GroupId): Group | undefined {
    return this.#groups.get(id)
  }

  add(group: Group): void {
    this.#groups.set(group.id, group)
    this.#all = [...this.#groups.values()]
  }

  /** It was closed. */
  remove(id: GroupId): void {
    this.#groups.delete(id)
    this.#all = [...this.#groups.values()]
  }

  /** The group has something to do. */
  wake(id: GroupId): void {
    this.#due.add(id)
    this.#scheduler.wake()
  }

  runIteration(): void {
    const due = this.#due
    if (due.size === 0) return
    this.#due = new Set()
    for (const id of due) this.#groups.get(id)?.runIteration()
    // What was answered in this turn may have asked for more of a group that had its turn.
    for (const id of due) if (this.#groups.get(id)?.hasPending) this.#due.add(id)
    if (this.#due.size > 0) this.#scheduler.defer(() => this.#scheduler.wake())
  }
}
