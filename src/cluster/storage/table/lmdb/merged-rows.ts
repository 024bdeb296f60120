import { compareBytes } from '../../../../foundation/bytes.ts'
import type { Row, RowChange } from '../table.ts'
import type { EmptyRanges } from './empty-ranges.ts'
import { rowName } from './key.ts'
import type { OverlayView } from './overlay/overlay.ts'
import type { StoredRows } from './stored-rows.ts'

interface ScannedRange {
  readonly from: Uint8Array
  readonly to: Uint8Array | undefined
  /** Whether to scan in descending key order. */
  readonly reverse: boolean
}

/**
 * The minimum run of tombstones that is worth jumping over. A jump restarts the scan, which costs about as much as
 * stepping over this many tombstones.
 */
const TOMBSTONES_PER_JUMP = 16

/**
 * Like `mergedRows` in ascending order, but jumps over the known empty ranges and records the long runs of tombstones that it finds.
 * Without this, each scan from the head of a queue would step over every row that was deleted since the last flush.
 */
export function* rowsSkippingTombstones(
  overlays: readonly OverlayView[],
  stored: StoredRows,
  { from, to }: Omit<ScannedRange, 'reverse'>,
  empty: EmptyRanges,
): Generator<Row> {
  const { revision } = empty
  let start = empty.endOf(from)
  // The current run of consecutive tombstones: its first key, its last tombstone, and the cost of scanning it, counted
  // in tombstones.
  let runFrom: Uint8Array | undefined = from
  let runLast: Uint8Array | undefined
  let runCost = start === undefined ? 0 : TOMBSTONES_PER_JUMP
  const endRun = (): void => {
    // Remember a long run of tombstones as an empty range. End the range at the last tombstone, not at the next live
    // row, so that puts at the tail of a queue do not split it.
    if (runLast !== undefined && runCost >= TOMBSTONES_PER_JUMP && empty.revision === revision)
      empty.addThrough(runFrom!, runLast)
    runFrom = runLast = undefined
    runCost = 0
  }
  for (start ??= from; start !== undefined && (to === undefined || compareBytes(start, to) < 0);) {
    const changes = merge(overlays, stored, { from: start, to, reverse: false }, true)
    start = undefined
    for (const { key, value } of changes) {
      if (value !== undefined) {
        endRun()
        yield { key, value }
        continue
      }
      runFrom ??= key
      runLast = key
      if (++runCost % TOMBSTONES_PER_JUMP === 0 && empty.revision === revision) start = empty.endOf(key)
      if (start !== undefined) break
    }
  }
  endRun()
}

/**
 * Merges the in-memory layers (newest first) and the stored rows into the live rows in [from, to). For each key the
 * newest layer wins, and a tombstone there hides the row.
 */
export const mergedRows = (
  overlays: readonly OverlayView[],
  stored: StoredRows,
  range: ScannedRange,
): Generator<Row> => merge(overlays, stored, range, false) as Generator<Row>

function* merge(
  overlays: readonly OverlayView[],
  stored: StoredRows,
  { from, to, reverse }: ScannedRange,
  yieldsTombstones: boolean,
): Generator<RowChange> {
  const first = rowName(from)
  const end = to === undefined ? undefined : rowName(to)
  const isOver = reverse
    ? (name: string): boolean => name < first
    : (name: string): boolean => end !== undefined && name >= end
  const layers: Layer[] = overlays.map((overlay) =>
    overlayLayer(reverse ? overlay.before(to) : overlay.from(from, to), isOver),
  )
  const bottom = stored.scan(from, to, reverse)
  layers.push(storedLayer(bottom))
  try {
    for (const layer of layers) layer.advance()
    for (;;) {
      let newest: Layer | undefined
      for (const layer of layers) {
        if (layer.name === undefined) continue
        if (newest === undefined || (reverse ? layer.name > newest.name! : layer.name < newest.name!))
          newest = layer
      }
      if (newest === undefined) return
      const { name, change } = newest
      for (const layer of layers) if (layer.name === name) layer.advance()
      if (yieldsTombstones || change!.value !== undefined) yield change!
    }
  } finally {
    bottom.return(undefined)
  }
}

interface Layer {
  /** The key of the current change, as a Latin-1 string (`rowName`). Undefined once the layer is exhausted. */
  name: string | undefined
  change: RowChange | undefined
  advance(): void
}

function overlayLayer(
  changes: Iterator<readonly [string, RowChange]>,
  isOver: (name: string) => boolean,
): Layer {
  return {
    name: undefined,
    change: undefined,
    advance() {
      const next = changes.next()
      const isEnd = next.done === true || isOver(next.value[0])
      this.name = isEnd ? undefined : next.value[0]
      this.change = isEnd ? undefined : next.value[1]
    },
  }
}

function storedLayer(rows: Iterator<Row>): Layer {
  return {
    name: undefined,
    change: undefined,
    advance() {
      const next = rows.next()
      this.name = next.done === true ? undefined : rowName(next.value.key)
      this.change = next.done === true ? undefined : next.value
    },
  }
}
