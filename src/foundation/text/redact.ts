// Redacts passwords in messages. Every regular expression here is anchored or bounded, so matching takes linear time.

const MAY_HAVE_PASSWORD = /@|:\/\/|pass|pwd/i

/**
 * Matches `password=…` in a URL's query string, and in ODBC and libpq connection strings, where the value may be
 * quoted.
 */
const KEYWORD_PASSWORDS = [
  /([?&](?:ssl)?(?:password|passwd|pwd)=)(?:\\.|[^\s&"\\])+(?<!')/gi,
  /(; ?(?:password|pwd)=)(?:\\.|[^\n;"\\]){1,1024}(?<!')/gi,
  /((?<![?&]|[?&]ssl|; ?)(?:password|passwd|pwd) ?= ?)(?:'(?:\\.|[^\n'\\]){0,1024}'|\\?"[^\n"]{1,1024}"(?!\w)|(?:\\.|[^\s"\\])+(?<!'))/gi,
]
const QUOTED = /(?<![\w\\])(?:"(?:\\.|[^\n"\\]){1,2048}"|'[^\n']{1,2048}')/g
/**
 * Matches a URL password that contains spaces. If the URL is not quoted, the password is taken to end at the next `@`.
 */
const SPACED_PASSWORD = /(:\/\/[^\s:/?#[]{0,256}:)(?!\d{1,5}\b)[^\s@"](?:(?!:\/\/|: )[^\n@"]){0,128}@/g
/**
 * Matches the password of a database URL that has lost its `@host` part, for example because a shell cut it off at `&`.
 */
const CUT_PASSWORD = /(?<!https?)(:\/\/[^\s:/?#[@]{0,256}:)(?!\d{1,5}\b|port\b)(?:\\.|[^\s"\\])+(?<!')/

/**
 * Matches `://user:` before a password. It excludes URLs like `http://host:8080/@alice`, where the colon starts a port.
 */
const USER_AFTER_SCHEME = /:\/\/[^\s:/?#[]{0,256}:(?<!https?:\/\/[^\s:/]{0,256}:(?=\d{1,5}[/?]))(?=\S)/
/** Matches `user:` in an address without a scheme. It excludes the colon of a scheme or of a drive letter. */
const USER_WITHOUT_SCHEME = /[\p{L}\p{N}_]:(?![/\\]|\d{1,5}\/)(?=\S)/u
/**
 * Matches an `@` followed by what looks like a server address. This distinguishes `app:secret@db/shop`, which has a
 * password, from a key such as `user:alice@example.com`.
 */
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

/** Matches the excerpt of its input that `JSON.parse` puts into its error. */
const JSON_EXCERPT =
  /(?<=Unexpected token '.{1,2}', )(?:\.\.\.)?".{0,64}?"(?:\.\.\.)?(?= is not valid JSON)/gs

/** Redacts the message or the stack of any error: its passwords, and the payload that a failed `JSON.parse` quotes. */
export const redactErrorText = (text: string): string =>
  redactPasswords(text.includes('valid JSON') ? text.replace(JSON_EXCERPT, '"***"') : text)

/**
 * Like `redactPasswords`, but for a single argument that an error message quotes. It is stricter: anything of the form
 * `user:password@host` counts as an address.
 */
export const redactArgument = (argument: string): string => redactPasswords(redactUserInfo(argument, true))

/**
 * Redacts the password in `user:password@host`. It is taken to run from the colon after the user name to the last `@`.
 */
function redactUserInfo(text: string, isAddress: boolean): string {
  const at = text.lastIndexOf('@')
  if (at === -1) return text
  const [head, server] = [text.slice(0, at), text.slice(at)]
  const user =
    USER_AFTER_SCHEME.exec(head) ??
    (isAddress || (SERVER.test(server) && !head.endsWith('/')) ? USER_WITHOUT_SCHEME.exec(head) : null)
  return user === null ? text : `${head.slice(0, user.index + user[0].length)}***${server}`
}

/**
 * Redacts passwords in a Commander usage error, which echoes a rejected argument or the value of `--option=value`. Each
 * argument is redacted separately, because a password is easier to recognize in one argument than in the whole message.
 */
export function redactUsageError(text: string, args: readonly string[]): string {
  const values = args.map((argument) => argument.replace(/^--[\w-]+=/, ''))
  return redactPasswords(
    values.reduce((shown, value) => shown.replaceAll(value, () => redactArgument(value)), text),
  )
}
