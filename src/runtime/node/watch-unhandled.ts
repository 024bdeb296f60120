const watchers = new Set<(reason: unknown) => void>()

function notify(reason: unknown): void {
  for (const watcher of watchers) watcher(reason)
}

/** Reports the reason of each unhandled rejection, until the returned function is called. */
export function watchUnhandled(watcher: (reason: unknown) => void): () => void {
  if (watchers.size === 0) {
    process.on('uncaughtExceptionMonitor', notify)
    // The first listener for this event would keep Node.js from ending the process, which is the application's choice.
    if (process.listenerCount('unhandledRejection') > 0) process.on('unhandledRejection', notify)
  }
  watchers.add(watcher)
  return () => {
    watchers.delete(watcher)
    if (watchers.size > 0) return
    process.off('uncaughtExceptionMonitor', notify)
    process.off('unhandledRejection', notify)
  }
}
