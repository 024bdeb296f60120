/** What stands on a button, and what is heard of it where its row is not seen. */
export const button = <Of>(text: string, label: (of: Of) => string) => ({ text, label })

/** Of a lane; the shorter name is for narrow screens. */
export const lane = (name: string, short: string) => ({ name, short })
