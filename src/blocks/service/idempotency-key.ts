const KEY = /^[\x21-\x7e]{1,2000}$/

export const idempotencyKeyAdvice = 'use 1 to 2,000 visible ASCII characters'

/**
 * Whether the string is a valid idempotency key. Keys are sent in an HTTP header, so they must be valid header values.
 */
export const isIdempotencyKey = (text: string): boolean => KEY.test(text)
