import { signal } from '@preact/signals'
import { type Address, href, parseAddress, type Query } from '../../view/address.ts'

/** The current URL hash, parsed. Links are plain `<a href={href(…)}>`, so back, forward and reload need no code. */
export const address = signal<Address>(parseAddress(location.hash))

addEventListener('hashchange', () => {
  const before = href(address.value.path)
  address.value = parseAddress(location.hash)
  if (href(address.value.path) !== before) scrollTo({ top: 0, behavior: 'instant' })
})

/**
 * The `href` of the current page with these query parameters changed. Pagination resets to the first page unless
 * `changes` has a `cursor`.
 */
export const hrefWith = (changes: Query): string =>
  href(address.value.path, { ...address.value.query, cursor: undefined, ...changes })

export function navigate(to: string): void {
  location.hash = to
}

/** Changes the address without adding a history entry, for example while the user types a filter. */
export function replaceAddress(to: string): void {
  history.replaceState(null, '', `${location.pathname}${location.search}${to}`)
  address.value = parseAddress(to)
}
