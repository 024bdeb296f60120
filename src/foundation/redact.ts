/** The password runs to the last `@` before white space, because people paste passwords that contain `@`, `/` or `#`. */
const URL_PASSWORD = /(:\/\/[^\s:/?#]{0,256}:)(?!\d{1,5}[/?#])\S{1,1024}@/g
const QUERY_PASSWORD = /([?&;](?:ssl)?(?:password|passwd|pwd)=)[^\s&;"']+/gi

/**
 * Replaces the password of every URL in a string with `***`.
 *
 * ```ts
 * redactPasswords('postgres://app:secret@db/shop') // 'postgres://app:***@db/shop'
 * ```
 */
export const redactPasswords = (text: string): string =>
  text.replace(URL_PASSWORD, '$1***@').replace(QUERY_PASSWORD, '$1***')
