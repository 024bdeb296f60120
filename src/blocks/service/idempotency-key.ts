const KEY = /^[\x21-\x7e]{1,2000}$/

export const idempotencyKeyAdvice = 'use 1 to 2,000 visible ASCII characters'

/** A key must be a valid HTTP header value. */
export const isIdempotencyKey = (text: string): boolean => KEY.test(text)
