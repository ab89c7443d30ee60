// Moves `Date.now` by CLOCK_SHIFT_MS.
const { now } = Date;
Date.now = () => now() + Number(process.env.CLOCK_SHIFT_MS);
