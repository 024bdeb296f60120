export type Query = Readonly<Record<string, string | undefined>>

/** A location in the console. `#/queues/mails?state=failed` has the path `['queues', 'mails']`. */
export interface Address {
  readonly path: readonly string[]
  readonly query: Query
}

/** Parses `location.hash`. A hash of the form `#at=…` is a selected time on the cluster page. */
export function parseAddress(hash: string): Address {
  const text = hash.replace(/^#(?=at=)/, '#/cluster?').slice(1)
  const [path = '', ...query] = text.split('?')
  return {
    path: path.split('/').filter(Boolean).map(decode),
    query: Object.fromEntries(new URLSearchParams(query.join('?'))),
  }
}

function decode(segment: string): string {
  try {
    return decodeURIComponent(segment)
  } catch {
    // A URL typed by the user may contain a bare `%` that cannot be decoded, so keep the segment unchanged.
    return segment
  }
}

/** The `href` of a location: `href(['queues', name], { state: 'failed' })`. */
export const href = (path: readonly string[], query: Query = {}): string =>
  `#/${path.map(encodeURIComponent).join('/')}${searchOf(query).replaceAll('%3A', ':')}`

/** Builds a query string such as `?a=1`, omitting undefined entries. Returns '' if none remain. */
export function searchOf(query: Query): string {
  const given = Object.entries(query).filter((entry): entry is [string, string] => entry[1] !== undefined)
  return given.length === 0 ? '' : `?${new URLSearchParams(given)}`
}
