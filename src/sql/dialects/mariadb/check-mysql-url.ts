import { checkPasswordIsEscaped } from '../../../drivers/check-url.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'

/** How other clients ask for TLS, such as `ssl-mode`, `sslaccept`, `useSSL` and `tls`. mysql2 knows only `ssl`. */
const FOREIGN_TLS = /^(ssl.+|tls.*|.+ssl|verifyServerCertificate)$/i
const ADDRESS = /^(host|port|user|password|database)$/

/** Refuses a URL with an unescaped password, or with a parameter for TLS or the address that mysql2 would ignore. */
export function checkMysqlUrl(what: string, url: string): void {
  checkPasswordIsEscaped(what, url)
  const names = [...(URL.parse(url)?.searchParams.keys() ?? [])]
  const refuse = (pattern: RegExp, advice: string): void => {
    const name = names.find((each) => pattern.test(each))
    if (name !== undefined) refuseArgument(`mysql2 would ignore the parameter ${name} of ${what}`, advice)
  }
  // This comes first, because the names after `password` may be parts of it.
  refuse(ADDRESS, 'write it as in mysql://user:password@host:3306/database')
  refuse(
    FOREIGN_TLS,
    'write ssl={"verifyIdentity":true} to verify the server, ssl={"rejectUnauthorized":false} only to encrypt, or ssl=false',
  )
}
