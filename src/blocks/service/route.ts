const LONG = 40

/**
 * Maps a request to the route under which it is counted: `GET /orders/o-17?full` becomes `GET /orders/*`. Path segments
 * that are long or contain a digit are treated as ids.
 */
export function routeOf(method: string, path: string): string {
  const parts = path.split('?', 1)[0]!.split('/')
  return `${method} ${parts.map((part) => (/\d/.test(part) || part.length > LONG ? '*' : part)).join('/')}`
}
