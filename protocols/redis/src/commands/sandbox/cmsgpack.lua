-- The library `cmsgpack`: MessagePack without binary and extension types, as in Redis.

local _, normalise = ...
local byte, char, pack, sub, unpack = string.byte, string.char, string.pack, string.sub, string.unpack
local concat, number_type, spread = table.concat, math.type, table.unpack

-- A deeper table is packed as nil, as in Redis.
local PACK_DEPTH_MAX = 16
local UNPACK_DEPTH_MAX = 1000

-- Tags, each with the size of the integer that follows it. The first that fits is used.
local UNSIGNED = { { 0xcc, 1 }, { 0xcd, 2 }, { 0xce, 4 }, { 0xcf, 8 } }
local SIGNED = { { 0xd0, 1 }, { 0xd1, 2 }, { 0xd2, 4 }, { 0xd3, 8 } }
local STRING = { short = 0xa0, short_count = 32, { 0xd9, 1 }, { 0xda, 2 }, { 0xdb, 4 } }
local ARRAY = { short = 0x90, short_count = 16, { 0xdc, 2 }, { 0xdd, 4 } }
local MAP = { short = 0x80, short_count = 16, { 0xde, 2 }, { 0xdf, 4 } }

local function integer_format(forms, size) return (forms == SIGNED and ">i" or ">I") .. size end

local function header(forms, number)
    if forms.short and number < forms.short_count then return char(forms.short + number) end
    for _, form in ipairs(forms) do
        local tag, size = form[1], form[2]
        if size == 8 or (forms == SIGNED and ~number << 1 or number) >> 8 * size == 0 then
            return char(tag) .. pack(integer_format(forms, size), number)
        end
    end
end

local function number_bytes(number)
    if number_type(number) == "float" then
        return unpack("f", pack("f", number)) == number and pack(">Bf", 0xca, number) or pack(">Bd", 0xcb, number)
    end
    if number >= -32 and number < 128 then return char(number & 0xff) end
    return header(number < 0 and SIGNED or UNSIGNED, number)
end

local function encode(value, out, depth)
    local kind, at = type(value), #out + 1
    if kind == "string" then out[at], out[at + 1] = header(STRING, #value), value
    elseif kind == "number" then out[at] = number_bytes(normalise(value))
    elseif kind == "boolean" then out[at] = value and "\xc3" or "\xc2"
    elseif kind ~= "table" or depth == PACK_DEPTH_MAX then out[at] = "\xc0"
    else
        local count, is_array = 0, true
        for _ in pairs(value) do
            count = count + 1
            is_array = is_array and value[count] ~= nil
        end
        out[at] = header(is_array and ARRAY or MAP, count)
        for index = 1, is_array and count or 0 do encode(value[index], out, depth + 1) end
        for key, item in pairs(is_array and {} or value) do
            encode(key, out, depth + 1)
            encode(item, out, depth + 1)
        end
    end
end

-- By tag: the format of what follows it, and which kind of value that is or counts.
local FORMATS, KINDS = { [0xca] = ">f", [0xcb] = ">d" }, {}
for _, forms in ipairs { UNSIGNED, SIGNED, STRING, ARRAY, MAP } do
    for _, form in ipairs(forms) do FORMATS[form[1]], KINDS[form[1]] = integer_format(forms, form[2]), forms end
    for count = 0, (forms.short_count or 0) - 1 do KINDS[forms.short + count] = forms end
end

local function missing() error("ERR Missing bytes in input.", 0) end

-- Returns a value and the position after it.
local function decode(bytes, at, depth)
    local tag = byte(bytes, at) or missing()
    local kind, format, number = KINDS[tag], FORMATS[tag], nil
    at = at + 1
    if tag < 0x80 or tag >= 0xe0 then return tag < 0x80 and tag or tag - 0x100, at end
    if tag == 0xc0 then return nil, at end
    if tag == 0xc2 or tag == 0xc3 then return tag == 0xc3, at end
    if not (kind or format) or depth == UNPACK_DEPTH_MAX then error("ERR Bad data format in input.", 0) end
    if format then number, at = unpack(format, bytes, at) else number = tag - kind.short end
    if kind == UNSIGNED and number < 0 then return number + 2.0 ^ 64, at end
    if not (kind and kind.short) then return normalise(number), at end
    if number > #bytes + 1 - at then missing() end
    if kind == STRING then return sub(bytes, at, at + number - 1), at + number end
    local items = {}
    for index = 1, number do
        local key = index
        if kind == MAP then key, at = decode(bytes, at, depth + 1) end
        items[key], at = decode(bytes, at, depth + 1)
    end
    return items, at
end

-- Returns the offset of the rest, or -1, and the values.
local function unpack_limit(bytes, count_max, offset)
    local values, count, at = {}, 0, (offset or 0) + 1
    if count_max < 0 or at < 1 or at > #bytes + 1 then error("ERR Invalid offset or limit to unpack.", 0) end
    while at <= #bytes and count < count_max do
        count = count + 1
        values[count], at = decode(bytes, at, 0)
    end
    return at > #bytes and -1 or at - 1, spread(values, 1, count)
end

return {
    pack = function(...)
        local values, count, out = { ... }, select("#", ...), {}
        if count == 0 then error("ERR MessagePack pack needs input.", 0) end
        for index = 1, count do encode(values[index], out, 0) end
        return concat(out)
    end,
    unpack = function(bytes) return select(2, unpack_limit(bytes, #bytes)) end,
    unpack_one = function(bytes, offset) return unpack_limit(bytes, 1, offset) end,
    unpack_limit = unpack_limit,
}
