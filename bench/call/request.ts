/** The request that every echo subject sends. */
export const request = {
  id: 'order-000123',
  n: 42,
  items: ['alpha', 'beta', 'gamma'],
  note: 'the quick brown fox jumps over the lazy dog, twice',
}
