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

/** Bytes read per step, which blocks the node for a few milliseconds. */
const STEP_BYTES = 512 << 10
const IDLE_MS = 20
/** A parent that changes faster than it is copied is split anyway after this many catch-up steps. */
const CATCH_UP_STEPS_MAX = 500

interface SuccessorCopyDependencies {
  readonly runtime: Pick<Runtime, 'timer' | 'abort'>
  readonly parent: Table
  /** A view of the parent, frozen when the copy is created. */
  readonly view: FrozenTable
  readonly table: Table
  /** Whether a row belongs to the successor. */
  readonly isOwn: (key: Uint8Array) => boolean
}

interface End {
  readonly changes: Iterator<RowChange>
  readonly position: TablePosition
  readonly done: () => void
}

/**
 * Fills a successor's table while its parent keeps serving: first from a frozen view, then by recopying each row that
 * has changed since. Nothing is visible in the table, or survives a crash, until `finish` completes.
 */
export class SuccessorCopy {
  readonly #dependencies: SuccessorCopyDependencies
  readonly #receiver: SnapshotReceiver
  readonly #stopObserving: () => void
  /** Undefined once the view is copied. */
  #rows: Iterator<Row> | undefined
  /** Keys whose rows are to be copied again. */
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

  /** Whether so little is left to copy that the parent can be sealed. */
  get isReady(): boolean {
    return this.#isReady
  }

  /**
   * Whether the copy was cancelled, or a snapshot has replaced the parent's rows. In the latter case a new copy must be
   * started.
   */
  get isCancelled(): boolean {
    return this.#isCancelled
  }

  /** Called once the parent is sealed: installs its final rows, plus `added`. The parent is not needed afterwards. */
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
  for (let left = STEP_BYTES; left > 0; ) {
    const next = rows.next()
    if (next.done === true) return { some, isAll: true }
    const { key, value } = next.value
    if (isKept(key)) some.push({ key: new Uint8Array(key), value: value && new Uint8Array(value) })
    left -= key.length + (value?.length ?? 0)
  }
  return { some, isAll: false }
}
