/**
 * Starts nodes, as child processes or as functions in this thread.
 *
 * A node has a name such as `n1`. It reads and writes lines, which the launcher does not interpret.
 */
export interface NodeLauncher {
  start(node: string, hears: NodeEvents): LaunchedNode
}

export interface NodeEvents {
  /** Called for each line that the node writes to standard output, without the line terminator. */
  line(text: string): void
  /**
   * Called when the node exits, for any reason. `how` is `with exit code 1` or `by SIGKILL`, and `lastWords` is the end
   * of its stderr.
   */
  ended(how: string, lastWords: string): void
}

export interface LaunchedNode {
  write(line: string): void
  /** Kills the node, and resolves when it has exited. */
  kill(): Promise<void>
  /** Gives the node a moment to exit, even if it is paused, and then kills it. */
  stop(): Promise<void>
  pause(): void
  resume(): void
}
