const LINES_MAX = 50

/** The latest warnings of all processes, which the page shows. Faults cause too many of them for the terminal. */
export class RecentLog {
  /** Newest first. */
  lines: readonly string[] = []

  readonly write = (line: string): void => {
    this.lines = [`${new Date().toTimeString().slice(0, 8)} ${line}`, ...this.lines].slice(0, LINES_MAX)
  }
}
