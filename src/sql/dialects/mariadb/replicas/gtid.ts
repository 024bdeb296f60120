/** A change in the log: which server has written it, and its number among all of its domain. */
export interface Gtid {
  readonly server: number
  readonly at: bigint
}

/** From a list such as `0-1-43,0-2-57`. Domains are logs of their own. */
export const gtidsOf = (text: unknown, domain: number): readonly Gtid[] =>
  String(text ?? '')
    .split(',')
    .map((gtid) => gtid.split('-'))
    .filter((parts) => parts.length === 3 && Number(parts[0]) === domain)
    .map(([, server, at]) => ({ server: Number(server), at: BigInt(at!) }))

/** Up to where a server is that has followed others. */
export const positionIn = (text: unknown, domain: number): bigint => gtidsOf(text, domain)[0]?.at ?? 0n
