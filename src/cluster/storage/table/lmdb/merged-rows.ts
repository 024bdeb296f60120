import type { Row, RowChange } from '../table.ts'
import { rowName } from './key.ts'
import type { OverlayView } from './overlay/overlay.ts'
import type { StoredRows } from './stored-rows.ts'

interface ScannedRange {
  readonly from: Uint8Array
  readonly to: Uint8Array | undefined
  /** From the last to the first. */
  readonly reverse: boolean
}

/**
 * Rows in [from, to) of several layers, newest first: where two have the same key the newer one holds, and a removal
 * hides what lies below.
 */
export function* mergedRows(
  overlays: readonly OverlayView[],
  stored: StoredRows,
  { from, to, reverse }: ScannedRange,
): Generator<Row> {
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
      const { key, value } = change!
      if (value !== undefined) yield { key, value }
    }
  } finally {
    bottom.return(undefined)
  }
}

interface Layer {
  /** Of the change it stands at; undefined at the end. */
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
