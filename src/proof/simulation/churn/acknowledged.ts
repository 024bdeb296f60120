/**
 * Tracks the log index of the newest write that was acknowledged to any client. Every operation that starts later must
 * see that write.
 */
export class Acknowledged {
  #index = 0

  get index(): number {
    return this.#index
  }

  write(version: number): void {
    if (version > this.#index) this.#index = version
  }
}
