"""Writes the embeddings that bench/vectors.py reads: `python bench/embeddings.py FILE.npy`.

They are the definitions of WordNet (Princeton University; Debian's wordnet-base) under all-MiniLM-L6-v2, in WordNet's
order, which groups them by topic. Needs onnxruntime, tokenizers 0.x and huggingface_hub.
"""

import sys
from pathlib import Path

import numpy as np
import onnxruntime
from huggingface_hub import hf_hub_download
from tokenizers import Tokenizer

MODEL = "Xenova/all-MiniLM-L6-v2"
COUNT = 106_000
BATCH = 64


def definitions() -> list[str]:
    files = (Path(f"/usr/share/wordnet/data.{part}") for part in ("noun", "verb", "adj"))
    lines = (line for file in files for line in file.read_text().splitlines() if " | " in line)
    return list(dict.fromkeys(line.split(" | ")[1].split('; "')[0].strip() for line in lines))[:COUNT]


def main() -> None:
    onnxruntime.disable_telemetry_events()
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    model = onnxruntime.InferenceSession(hf_hub_download(MODEL, "onnx/model.onnx"), options)
    tokenizer = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json"))
    tokens = [text.ids[: sum(text.attention_mask)] for text in tokenizer.encode_batch(definitions())]
    lengths = np.array([len(ids) for ids in tokens])
    vectors = np.zeros((len(tokens), 384), np.float32)
    for length in np.unique(lengths):
        alike = np.flatnonzero(lengths == length)
        for rows in np.array_split(alike, len(alike) // BATCH + 1):
            ids = np.array([tokens[row] for row in rows])
            inputs = {"input_ids": ids, "attention_mask": np.ones_like(ids), "token_type_ids": np.zeros_like(ids)}
            vectors[rows] = model.run(None, inputs)[0].mean(axis=1)
    np.save(sys.argv[1], vectors / np.linalg.norm(vectors, axis=1, keepdims=True))


if __name__ == "__main__":
    main()
