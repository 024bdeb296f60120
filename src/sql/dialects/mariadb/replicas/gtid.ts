/** A global transaction ID: the server that wrote the transaction, and its sequence number within the domain. */
export interface Gtid {
  readonly server: number
  readonly at: bigint
}

/**
 * Parses a list of MariaDB GTIDs (`domain-server-sequence`), such as `0-1-43,0-2-57`. Returns only those of one
 * replication domain, because each domain is numbered independently.
 */
export const gtidsOf = (text: unknown, domain: number): readonly Gtid[] =>
  String(text ?? '')
    .split(',')
    .map((gtid) => gtid.split('-'))
    .filter((parts) => parts.length === 3 && Number(parts[0]) === domain)
    .map(([, server, at]) => ({ server: Number(server), at: BigInt(at!) }))

/** The sequence number of a domain in a GTID position, or 0 if the domain is absent. */
export const positionIn = (text: unknown, domain: number): bigint => gtidsOf(text, domain)[0]?.at ?? 0n
