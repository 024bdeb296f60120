export interface Clock {
  /** Milliseconds since an arbitrary start, with fractions. Never decreases. */
  monotonicMs(): number
  /** Milliseconds since the Unix epoch. It may jump in either direction, so safety must never depend on it. */
  wallMs(): number
}
