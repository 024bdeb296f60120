const { setImmediate: breathe } = globalThis

/** Catches unhandled promise rejections in simulated code. */
export class UnhandledRejections {
  #first: { readonly reason: unknown } | undefined
  readonly #listen = (reason: unknown): void => {
    this.#first ??= { reason }
  }

  get first(): { readonly reason: unknown } | undefined {
    return this.#first
  }

  watch(): void {
    process.on('unhandledRejection', this.#listen)
  }

  /** Stops watching, after one more event-loop iteration in which Node can report any pending unhandled rejections. */
  async stop(): Promise<void> {
    await new Promise<void>((resolve) => breathe(resolve))
    process.off('unhandledRejection', this.#listen)
  }
}
