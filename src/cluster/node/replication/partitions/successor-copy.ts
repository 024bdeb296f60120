import { bytesOf, characters } from '../../../../protocols/partitions/split-rule.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import type {
  FrozenTable,
  Row,
  RowChange,
  SnapshotReceiver,
  Table,
  TablePosition,
} from '../../../storage/table/table.ts'

/** Bytes of rows copied per step. A step of this size blocks the event loop for a few milliseconds. */
const STEP_BYTES = 512 << 10
const IDLE_MS = 20
/**
 * Maximum number of steps that recopy rows changed during the copy. A partition that changes faster than it can be
 * copied is split anyway after this many.
 */
const CATCH_UP_STEPS_MAX = 500

interface SuccessorCopyDependencies {
  readonly runtime: Pick<Runtime, 'timer' | 'abort'>
  readonly parent: Table
  /** A read snapshot of the table of the partition being split, taken when copying starts. */
  readonly view: FrozenTable
  readonly table: Table
  /** Whether a row belongs in the new partition that is being filled. */
  readonly isOwn: (key: Uint8Array) => boolean
}

interface End {
  readonly changes: Iterator<RowChange>
  readonly position: TablePosition
  readonly done: () => void
}

/**
 * Fills the table of a partition created by a split, while the old partition (the parent) keeps serving. It first
 * copies a read snapshot of the parent, then recopies each row that has changed since. Nothing is visible in the new
 * table, or survives a crash, until `finish` completes.
 */
export class SuccessorCopy {
  readonly #dependencies: SuccessorCopyDependencies
  readonly #receiver: SnapshotReceiver
  readonly #stopObserving: () => void
  /** The rows of the parent partition's snapshot that remain to be copied; undefined once all are copied. */
  #rows: Iterator<Row> | undefined
  /**
   * Keys that changed in the partition being split after its snapshot was taken, so their rows must be copied again.
   */
  readonly #changed = new Set<string>()
  #catchUpSteps = 0
  #isReady = false
  #isCancelled = false
  #end: End | undefined

  constructor(dependencies: SuccessorCopyDependencies) {
    const { parent, view, table } = dependencies
    this.#dependencies = dependencies
    this.#receiver = table.receiveSnapshot(view.position)
    this.#rows = view.scan(new Uint8Array(0), undefined)[Symbol.iterator]()
    this.#stopObserving = parent.observe({
      committed: (changes) => {
        for (const { key } of changes) this.#changed.add(characters(key))
      },
      replaced: () => this.cancel(),
    })
    this.#step()
  }

  /**
   * Whether so few rows remain to be copied that the old partition can stop accepting writes (be sealed) for the split.
   */
  get isReady(): boolean {
    return this.#isReady
  }

  /**
   * Whether copying was cancelled, or a Raft snapshot has replaced the rows of the partition being split. In the latter
   * case copying must start over.
   */
  get isCancelled(): boolean {
    return this.#isCancelled
  }

  /**
   * Completes the new partition's table: copies the last changed rows, adds the row `added`, and installs the result.
   * Call it once the old partition is sealed (accepts no more writes). The old partition is not read afterwards.
   */
  finish(added: Row, position: TablePosition, done: () => void): void {
    this.#stopObserving()
    const changes = [...this.#takeChanged()].filter(({ key }) => this.#dependencies.isOwn(key))
    this.#end = { changes: [...changes, added].values(), position, done }
  }

  cancel(): void {
    if (this.#isCancelled) return
    this.#isCancelled = true
    this.#stopObserving()
    this.#closeView()
    this.#receiver.discard()
  }

  #step(): void {
    if (this.#isCancelled) return
    const { runtime, isOwn } = this.#dependencies
    if (this.#rows !== undefined) {
      const { some, isAll } = takeSome(this.#rows, isOwn)
      if (isAll) this.#closeView()
      return this.#write(some)
    }
    if (this.#end !== undefined) {
      const { changes, position, done } = this.#end
      const { some } = takeSome(changes, () => true)
      return some.length > 0 ? this.#write(some) : this.#receiver.install(this.#then(done), position)
    }
    const { some, isAll } = takeSome(this.#takeChanged(), isOwn)
    if (isAll || ++this.#catchUpSteps > CATCH_UP_STEPS_MAX) this.#isReady = true
    if (isAll && some.length === 0) runtime.timer(IDLE_MS, () => this.#step())
    else this.#write(some)
  }

  #write(changes: readonly RowChange[]): void {
    if (changes.length === 0) this.#dependencies.runtime.timer(0, () => this.#step())
    else
      this.#receiver.change(
        changes,
        this.#then(() => this.#step()),
      )
  }

  #then(resume: () => void): (error: Error | undefined) => void {
    return (error) => {
      if (this.#isCancelled) return
      if (error === undefined) resume()
      else this.#dependencies.runtime.abort(error)
    }
  }

  *#takeChanged(): Generator<RowChange> {
    for (const name of this.#changed) {
      this.#changed.delete(name)
      const key = bytesOf(name)
      const value = this.#dependencies.parent.get(key)
      yield { key, value: value && new Uint8Array(value) }
    }
  }

  #closeView(): void {
    if (this.#rows === undefined) return
    this.#rows.return?.()
    this.#rows = undefined
    this.#dependencies.view.close()
  }
}

/**
 * Takes the next rows that satisfy `isKept`. They are copied, because a view's rows are valid only until its iterator
 * advances.
 */
function takeSome(rows: Iterator<RowChange>, isKept: (key: Uint8Array) => boolean) {
  const some: RowChange[] = []
  for (let left = STEP_BYTES; left > 0;) {
    const next = rows.next()
    if (next.done === true) return { some, isAll: true }
    const { key, value } = next.value
    if (isKept(key)) some.push({ key: new Uint8Array(key), value: value && new Uint8Array(value) })
    left -= key.length + (value?.length ?? 0)
  }
  return { some, isAll: false }
}
