import type { Caller } from '../../../foundation/caller.ts'
import { userOfToken } from '../../../foundation/caller.ts'
import { fingerprintOf } from './fingerprint.ts'
import { nodeOfName, peerNameOf } from './tls.ts'

/** The certificate name that identifies an administrator. Like a node's certificate, it grants full access. */
const ADMINISTRATOR = 'client'

/**
 * Identifies the peer of a connection by its token, or else by its certificate. Returns the user, or `'everybody'` if
 * the peer gets full access, or a `refusal` with the reason for rejecting it.
 */
export function identifyCaller(
  socket: object,
  token: string | undefined,
  node: { readonly hasCertificates: boolean },
): Caller | 'everybody' | { readonly refusal: string } {
  if (token !== undefined) {
    const name = userOfToken(token)
    if (name === undefined)
      return { refusal: 'the token was not created by dure user add: check that it was copied in full' }
    return { name, fingerprint: fingerprintOf(token) }
  }
  // A node without certificates trusts every caller, because only local programs can connect unless the operator has
  // explicitly allowed others.
  if (!node.hasCertificates) return 'everybody'
  const name = peerNameOf(socket)
  if (name === undefined) {
    return {
      refusal:
        'a certificate signed by the cluster’s certificate authority is required, or a token (dure user add creates one)',
    }
  }
  return name === ADMINISTRATOR || nodeOfName(name) !== undefined ? 'everybody' : { name }
}
