/** One sample of a metric. */
export interface Metric {
  /** The metric name: `dure_`, then words joined by `_` with the unit last. A counter's name ends in `_total`. */
  readonly name: string
  /** One sentence for the `# HELP` line. */
  readonly help: string
  /** A counter never decreases during the life of the process. */
  readonly kind: 'counter' | 'gauge'
  readonly value: number
  readonly labels?: Readonly<Record<string, string | number>>
}

const ofKind =
  (kind: Metric['kind']) =>
  (name: string, help: string, value: number, labels?: Metric['labels']): Metric => ({
    name,
    help,
    kind,
    value,
    ...(labels && { labels }),
  })

export const gauge = ofKind('gauge')
export const counter = ofKind('counter')
