-- The library `bit` (Lua BitOp): operations on 32 bits, with signed results.

local format, pack, sub, tointeger, unpack = string.format, string.pack, string.sub, math.tointeger, string.unpack

-- Adding this rounds a double to the nearest integer.
local ROUNDER = 2.0 ^ 52 + 2.0 ^ 51

local function unsigned(value)
    local number = tonumber(value) or error("ERR bad argument to a function of 'bit': number expected", 0)
    return (tointeger(number) or tointeger(number + ROUNDER) or 0) & 0xffffffff
end

local function signed(value) return (unsigned(value) ~ 0x80000000) - 0x80000000 end

local function folding(combine)
    return function(first, ...)
        local bits, others = unsigned(first), { ... }
        for index = 1, select("#", ...) do bits = combine(bits, unsigned(others[index])) end
        return signed(bits)
    end
end

local function shifting(shift)
    return function(value, count) return signed(shift(unsigned(value), unsigned(count) & 31)) end
end

return {
    tobit = signed,
    bnot = function(value) return ~signed(value) end,
    band = folding(function(left, right) return left & right end),
    bor = folding(function(left, right) return left | right end),
    bxor = folding(function(left, right) return left ~ right end),
    lshift = shifting(function(bits, count) return bits << count end),
    rshift = shifting(function(bits, count) return bits >> count end),
    arshift = shifting(function(bits, count) return signed(bits) >> count end),
    rol = shifting(function(bits, count) return bits << count | bits >> 32 - count end),
    ror = shifting(function(bits, count) return bits >> count | bits << 32 - count end),
    bswap = function(value) return (unpack("<i4", pack(">I4", unsigned(value)))) end,
    tohex = function(value, digit_count)
        digit_count = signed(digit_count or 8)
        if digit_count == 0 then return "" end
        return sub(format(digit_count < 0 and "%08X" or "%08x", unsigned(value)), digit_count < 0 and digit_count or -digit_count)
    end,
}
