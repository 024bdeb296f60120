const SEGMENT_LENGTH_MAX = 40

/**
 * Maps a request to the route under which it is counted: `GET /orders/o-17?full` becomes `GET /orders/*`. Path segments
 * that are long or contain a digit are treated as ids.
 */
export function routeOf(method: string, path: string): string {
  const segments = path.split('?', 1)[0]!.split('/')
  return `${method} ${segments.map((segment) => (/\d/.test(segment) || segment.length > SEGMENT_LENGTH_MAX ? '*' : segment)).join('/')}`
}
