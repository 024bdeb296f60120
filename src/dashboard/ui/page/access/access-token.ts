// The token of `dure dashboard`. It is kept in `localStorage`, which belongs to one port. A cookie would be sent to
// every port of this machine.
import { signal } from '@preact/signals'
import { replaceAddress } from '../shell/location.ts'

const KEY = 'dure-access-token'

/** Whether the server has sent this page without any data, and needs a token for everything else. */
export const needsToken = document.querySelector('meta[name=dure-needs-token]') !== null
/** Whether the server has refused a request for its token. */
export const isLockedOut = signal(false)

let token: string | undefined

export const hasToken = (): boolean => token !== undefined

export const tokenHeader = (): Record<string, string> =>
  token === undefined ? {} : { authorization: `Bearer ${token}` }

/** Takes the token out of the address bar, or else from an earlier visit. */
export function loadToken(): void {
  const given = tokenInAddress()
  if (given !== undefined) replaceAddress('')
  token = given ?? remembered()
  // Pasting a new address into this tab changes only the fragment, so the browser does not load the page again.
  addEventListener('hashchange', () => tokenInAddress() !== undefined && location.reload())
  // Another tab has opened a new address.
  addEventListener('storage', ({ key }) => key === KEY && location.reload())
}

/** Call this only after the server has accepted the token, so that an old link does not replace a valid one. */
export function rememberToken(): void {
  try {
    if (token !== undefined) localStorage.setItem(KEY, token)
  } catch {
    // Without `localStorage`, the token lasts only until the page is reloaded.
  }
}

const tokenInAddress = (): string | undefined => /^#token=([\w.~+/=-]+)/.exec(location.hash)?.[1]

function remembered(): string | undefined {
  try {
    return localStorage.getItem(KEY) ?? undefined
  } catch {
    return undefined
  }
}
