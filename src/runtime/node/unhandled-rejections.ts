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

  /**
   * Stops watching for rejections. It first waits one event-loop iteration, because Node reports them at the end of
   * one.
   */
  async stop(): Promise<void> {
    await new Promise<void>((resolve) => breathe(resolve))
    process.off('unhandledRejection', this.#listen)
  }
}
