/** The metrics of a group's watches. */
export interface WatchStatistics {
  readonly watchers: number
  /** Watchers that are not caught up: just opened, or slower than the changes. */
  readonly lagging: number
  readonly sentChanges: number
  readonly sentBytes: number
  /** Watches that ended because the feed no longer had the changes they needed. */
  readonly compacted: number
}

export function sumStatistics(all: readonly WatchStatistics[]): WatchStatistics {
  const sum = (name: keyof WatchStatistics): number =>
    all.reduce((total, statistics) => total + statistics[name], 0)
  return {
    watchers: sum('watchers'),
    lagging: sum('lagging'),
    sentChanges: sum('sentChanges'),
    sentBytes: sum('sentBytes'),
    compacted: sum('compacted'),
  }
}
