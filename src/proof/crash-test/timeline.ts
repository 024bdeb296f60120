/** The number of entries that are shown before a fault, after it, and at the end. */
const SHOWN = { before: 6, after: 14, last: 4 } as const

interface Entry {
  readonly atMs: number
  readonly process: string
  readonly text: string
  readonly isFault: boolean
}

/** Records the events of one run of a crash test. */
export class Timeline {
  readonly #entries: Entry[] = []
  readonly #elapsedMs: () => number

  constructor(elapsedMs: () => number) {
    this.#elapsedMs = elapsedMs
  }

  add(process: string, text: string, isFault = false): void {
    this.#entries.push({ atMs: this.#elapsedMs(), process, text: text.split('\n')[0]!, isFault })
  }

  /** Formats the timeline. Unless `isWhole` is set, it shows only the entries around each fault and at the end. */
  format(isWhole: boolean): string {
    const entries = this.#entries
    const faults = entries.flatMap(({ isFault }, at) => (isFault ? [at] : []))
    const last = faults.length > 0 ? SHOWN.last : SHOWN.before + SHOWN.after
    const isShown = (at: number): boolean =>
      isWhole ||
      at >= entries.length - last ||
      faults.some((fault) => at >= fault - SHOWN.before && at <= fault + SHOWN.after)
    const width = Math.max(0, ...new Set(entries.map(({ process }) => process.length)))
    const lines: string[] = []
    for (const [at, { atMs, process, text, isFault }] of entries.entries()) {
      if (isShown(at))
        lines.push(
          `${isFault ? '>' : ' '} ${formatTime(atMs).padStart(9)}  ${process.padEnd(width)}  ${text}`,
        )
      else if (at === 0 || isShown(at - 1)) lines.push('          …')
    }
    return lines.join('\n')
  }
}

function formatTime(ms: number): string {
  if (ms < 600_000) return `${(ms / 1_000).toFixed(1)} s`
  return ms < 172_800_000 ? `${(ms / 3_600_000).toFixed(2)} h` : `${(ms / 86_400_000).toFixed(2)} d`
}
