// Every pattern here is anchored or bounded, so the time is linear in the length of the text.

const MAY_HAVE_PASSWORD = /@|:\/\/|pass|pwd/i

/** `password=…` in a query string, in a string of ODBC, or in one of libpq, where the value may be quoted. */
const KEYWORD_PASSWORDS = [
  /([?&](?:ssl)?(?:password|passwd|pwd)=)(?:\\.|[^\s&"\\])+(?<!')/gi,
  /(; ?(?:password|pwd)=)(?:\\.|[^\n;"\\]){1,1024}(?<!')/gi,
  /((?<![?&]|[?&]ssl|; ?)(?:password|passwd|pwd) ?= ?)(?:'(?:\\.|[^\n'\\]){0,1024}'|\\?"[^\n"]{1,1024}"(?!\w)|(?:\\.|[^\s"\\])+(?<!'))/gi,
]
const QUOTED = /(?<![\w\\])(?:"(?:\\.|[^\n"\\]){1,2048}"|'[^\n']{1,2048}')/g
/** In a URL that is not quoted, a password with spaces ends at the next `@`. */
const SPACED_PASSWORD = /(:\/\/[^\s:/?#[]{0,256}:)(?!\d{1,5}\b)[^\s@"](?:(?!:\/\/|: )[^\n@"]){0,128}@/g
/** A database URL that lost its `@host`, for example to a shell that cut it at `&`. */
const CUT_PASSWORD = /(?<!https?)(:\/\/[^\s:/?#[@]{0,256}:)(?!\d{1,5}\b|port\b)(?:\\.|[^\s"\\])+(?<!')/

/** `http://host:8080/@alice` has a port and a path, and no password. */
const USER_AFTER_SCHEME = /:\/\/[^\s:/?#[]{0,256}:(?<!https?:\/\/[^\s:/]{0,256}:(?=\d{1,5}[/?]))(?=\S)/
/** Matches `user:` in an address without a scheme. It excludes the colon of a scheme or of a drive letter. */
const USER_WITHOUT_SCHEME = /[\p{L}\p{N}_]:(?![/\\]|\d{1,5}\/)(?=\S)/u
/** Distinguishes `app:secret@db/shop` from a key such as `user:alice@example.com`. */
const SERVER = /^@(?:[\w.-]{1,256}(?::\d|[/(])|\[|localhost\b|\d{1,3}\.\d{1,3}\.\d)/

/**
 * Replaces the passwords in a message with `***`: those of URLs, also when they contain `@`, `/`, `#`, `:` or spaces, and `password=…`.
 *
 * ```ts
 * redactPasswords('cannot reach postgres://app:secret@db/shop') // 'cannot reach postgres://app:***@db/shop'
 * ```
 */
export function redactPasswords(text: string): string {
  if (!MAY_HAVE_PASSWORD.test(text)) return text
  return KEYWORD_PASSWORDS.reduce((redacted, pattern) => redacted.replace(pattern, '$1***'), text)
    .replace(QUOTED, (quoted) => redactUserInfo(quoted, false))
    .replace(SPACED_PASSWORD, '$1***@')
    .replace(/\S+/g, (word) =>
      word.includes('@') ? redactUserInfo(word, false) : word.replace(CUT_PASSWORD, '$1***'),
    )
}

/** Like `redactPasswords`, for one whole argument that was refused. Anything of the form `user:password@host` counts as an address. */
export const redactArgument = (argument: string): string => redactPasswords(redactUserInfo(argument, true))

/** The password runs from the colon after the user to the last `@`. */
function redactUserInfo(text: string, isAddress: boolean): string {
  const at = text.lastIndexOf('@')
  if (at === -1) return text
  const [head, server] = [text.slice(0, at), text.slice(at)]
  const user =
    USER_AFTER_SCHEME.exec(head) ??
    (isAddress || (SERVER.test(server) && !head.endsWith('/')) ? USER_WITHOUT_SCHEME.exec(head) : null)
  return user === null ? text : `${head.slice(0, user.index + user[0].length)}***${server}`
}
