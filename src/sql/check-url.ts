import { refuseArgument } from '../ports/key-value/limits.ts'

/**
 * Matches an `@` after a URL's authority part, which suggests a password with an unescaped character. The `@` may be in
 * the fragment, in a parameter name, or in the path before a port or another path.
 */
const LATE_AT = /^[^#]*#.*@|^[^?]*\?[^=@]*@|^[^?@]*@[^?/:]*[/:]/s

/**
 * Refuses a database URL whose password has an unescaped `/`, `?` or `#`. A driver would take a part of the password for the host name,
 * look it up in the DNS and show it in errors.
 */
export function checkPasswordIsEscaped(name: string, url: string): void {
  const [, authority = '', rest = ''] = /^[^/]*\/\/([^/?#]*)(.*)$/s.exec(url) ?? []
  if (!authority.includes(':') || !LATE_AT.test(rest)) return
  refuseArgument(
    `${name} seems to have a password that contains "/", "?" or "#"`,
    'escape the password with encodeURIComponent',
  )
}
