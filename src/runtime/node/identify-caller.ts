import type { TLSSocket } from 'node:tls'
import type { Caller } from '../../foundation/caller.ts'
import { userOfToken } from '../../foundation/caller.ts'
import { fingerprintOf } from './fingerprint.ts'
import { nodeOfName, peerNameOf } from './tls.ts'

/** Certificates of this name, and those of nodes, may do everything. */
const ADMINISTRATOR = 'client'

/**
 * Who is at the other end of a connection, by the token that it showed or else by its certificate. `everybody`: it may do everything; a
 * text: why it is not let in.
 */
export function identifyCaller(
  socket: object,
  token: string | undefined,
): Caller | 'everybody' | { readonly refusal: string } {
  if (token !== undefined) {
    const name = userOfToken(token)
    if (name === undefined) return { refusal: 'the token is none that dure user add has made: copy it whole' }
    return { name, fingerprint: fingerprintOf(token) }
  }
  // Where there is no TLS, only programs of this machine come here, unless somebody wanted it otherwise.
  if (!isTls(socket)) return 'everybody'
  const name = peerNameOf(socket)
  if (name === undefined) {
    return {
      refusal: 'a certificate of the cluster’s authority is needed, or a token (dure user add makes one)',
    }
  }
  return name === ADMINISTRATOR || nodeOfName(name) !== undefined ? 'everybody' : { name }
}

const isTls = (socket: object): socket is TLSSocket => 'getPeerCertificate' in socket
