/**
 * Whether tests run at their full size: `npm run test:long` sets `DURE_LONG`. CI runs each kind of check, and leaves
 * further seeds, larger sizes and older pairs of releases to that command.
 *
 * ```ts
 * const ROUNDS = isLong ? 20 : 2
 * test.runIf(isLong)('…', () => {})
 * ```
 */
export const isLong: boolean = process.env.DURE_LONG === '1'
