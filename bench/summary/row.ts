/** What a row of the summary measures. It is known before the run, so that a failed part still has its rows. */
export interface RowDefinition {
  /** Together with `peer`, it identifies the row in a baseline. */
  readonly load: string
  /** What Dure is compared with, if anything. */
  readonly peer?: string
  /** Higher is better for rates, and lower for the other units. A count has the empty unit. */
  readonly unit: '/s' | 'MB/s' | 'MB' | 'ms' | 'µs' | '%' | 'cores' | ''
  /** A bound on the ratio, or on Dure's own figure. */
  readonly target?: { readonly ratio: number } | { readonly figure: number }
}

/** The figures of one row. `other` is undefined if the row has no peer, or if the peer is not installed. */
export interface Figures {
  readonly dure: number
  readonly other?: number | undefined
}

/** A row after the run. It has no figures if its part failed or could not run. */
export interface Row extends RowDefinition, Partial<Figures> {
  readonly part: string
  readonly problem?: { readonly kind: 'failed' | 'unavailable'; readonly message: string }
}

/** Dure's figure divided by the peer's. */
export const ratioOf = ({ dure, other }: Row): number | undefined =>
  dure === undefined || other === undefined ? undefined : dure / other

export const isHigherBetter = ({ unit }: RowDefinition): boolean => unit.endsWith('/s')
