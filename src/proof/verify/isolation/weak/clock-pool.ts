/** A pool of vector clocks, each a row with one counter per session. */
export class ClockPool {
  /** All clocks in one array; row r starts at `r * width`. Allocating may replace the array. */
  clocks: Int32Array
  readonly #width: number
  readonly #rowsMax: number
  #free: number[] = []
  #rows = 0

  constructor(width: number, memoryBytesMax: number) {
    this.#width = width
    this.#rowsMax = Math.max(1, Math.floor(memoryBytesMax / (4 * Math.max(1, width))))
    this.clocks = new Int32Array(Math.min(64, this.#rowsMax) * width)
  }

  get memoryBytes(): number {
    return this.clocks.byteLength
  }

  /** Allocates a row of zeros. Returns -1 if the memory budget is exhausted. */
  allocate(): number {
    const row = this.#take()
    if (row >= 0) this.clocks.fill(0, row * this.#width, (row + 1) * this.#width)
    return row
  }

  /** Allocates a copy of a row. Returns -1 if the memory budget is exhausted. */
  copyOf(other: number): number {
    const row = this.#take()
    if (row >= 0) this.clocks.copyWithin(row * this.#width, other * this.#width, (other + 1) * this.#width)
    return row
  }

  free(row: number): void {
    this.#free.push(row)
  }

  /** Sets each counter of `into` to the maximum of both rows. */
  join(into: number, other: number): void {
    const clocks = this.clocks
    let to = into * this.#width
    let from = other * this.#width
    for (const end = to + this.#width; to < end; to++, from++) {
      if (clocks[from]! > clocks[to]!) clocks[to] = clocks[from]!
    }
  }

  #take(): number {
    const freed = this.#free.pop()
    if (freed !== undefined) return freed
    if (this.#rows === this.#rowsMax) return -1
    if ((this.#rows + 1) * this.#width > this.clocks.length) {
      const rows = Math.min(this.#rowsMax, Math.max(16, this.#rows * 2))
      const grown = new Int32Array(rows * this.#width)
      grown.set(this.clocks)
      this.clocks = grown
    }
    return this.#rows++
  }
}
