/** What a metric says of the watches of a group. */
export interface WatchFigures {
  readonly watchers: number
  /** Those that are not caught up: just opened, or slower than the changes. */
  readonly lagging: number
  readonly sentChanges: number
  readonly sentBytes: number
  /** Ended because the feed no longer had what they lacked. */
  readonly compacted: number
}

export function addFigures(all: readonly WatchFigures[]): WatchFigures {
  const sum = (name: keyof WatchFigures): number => all.reduce((total, figures) => total + figures[name], 0)
  return {
    watchers: sum('watchers'),
    lagging: sum('lagging'),
    sentChanges: sum('sentChanges'),
    sentBytes: sum('sentBytes'),
    compacted: sum('compacted'),
  }
}
